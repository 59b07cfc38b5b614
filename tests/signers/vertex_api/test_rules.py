"""Tests of the node API's settings, built-in rules and API keys, without a server."""

from collections.abc import Iterator
from contextlib import closing, nullcontext, suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from mpc.signing import Tweak
from signers.errors import NodeError
from signers.rooms.key_store import BOUND, READY, RUNNING
from signers.store.engine.database import NodeDatabase
from signers.store.engine.encryption import DataKey, UnlockSecret
from signers.store.engine.opening import open_database
from signers.store.engine.schema import migrate
from signers.store.store import NodeStore
from signers.vertex_api.app import VertexApp
from signers.vertex_api.endpoint import AccessLevel, VertexEndpoint
from signers.vertex_api.errors import VertexError
from signers.vertex_api.policies import VertexPolicyStore
from signers.vertex_api.rule_server_client import RuleServerClient
from signers.vertex_api.rules import KeyUse, RateRuleCounter, enforce_built_in_rule, normalize_rule
from signers.vertex_api.server import serve
from signers.vertex_api.settings import RIGHTS, VertexSettings, load_settings
from signers.vertex_api.users import VertexUserStore
from signers.workflow.node import create_node
from tests.services.databases import temporary_database
from tests.signers.vertex_api.nodes import make_service
from wire.intents.sign_batch import BatchItem, SignBatch

HOUR_MS = 3_600_000


@pytest.fixture(params=["sqlite", "postgres"])
def database_url(request: pytest.FixtureRequest) -> Iterator[str]:
    with temporary_database() if request.param == "postgres" else nullcontext("") as url:
        yield url


@pytest.fixture
def database(database_url: str, tmp_path: Path) -> Iterator[NodeDatabase]:
    with closing(open_database(tmp_path / "state", database_url)) as found:
        migrate(found)
        yield found


def make_batch(*path: int, scheme: str = "ecdsa", hash: str = "sha256", tweaked: bool = False) -> SignBatch:
    tweaks = (Tweak(bytes(31) + b"\x01", x_only=True),) if tweaked else ()
    return SignBatch(scheme, hash, (BatchItem(b"pay 1", path, tweaks),))


def rule_objection(
    database: NodeDatabase, rule: dict[str, Any], sign: SignBatch, time: int = 0, key: str = "p"
) -> str:
    """Return the rule's objection to the signature, or "" if the rule allows it."""
    act = KeyUse("sign", sign.scheme, key, time, sign)
    try:
        enforce_built_in_rule(
            "rule", {"name": "the rule", **normalize_rule(rule)}, act, RateRuleCounter(database)
        )
    except VertexError as error:
        return error.message
    return ""


def allows(
    database: NodeDatabase, rule: dict[str, Any], sign: SignBatch, time: int = 0, key: str = "p"
) -> bool:
    return not rule_objection(database, rule, sign, time, key)


@pytest.mark.security
def test_a_hash_rule_allows_only_its_listed_algorithms_except_for_ed25519(database: NodeDatabase) -> None:
    rule = {"type": "HashAlgo", "hash_algos": ["keccak256"]}
    assert allows(database, rule, make_batch(hash="keccak256"))
    assert not allows(database, rule, make_batch())
    # Other schemes leave no choice.
    assert allows(database, rule, make_batch(scheme="ed25519", hash="none"))


def test_a_path_rule_allows_only_untweaked_keys_under_its_paths(database: NodeDatabase) -> None:
    rule = {"type": "Path", "paths": ["m/44/60", "m/7"]}
    assert allows(database, rule, make_batch(44, 60, 1))
    assert allows(database, rule, make_batch(7))
    assert not allows(database, rule, make_batch(44))
    assert not allows(database, rule, make_batch(7, tweaked=True))
    assert not allows(database, rule, make_batch())


@pytest.mark.core
def test_a_rate_rule_limits_each_key_and_does_not_count_refused_attempts(database: NodeDatabase) -> None:
    """Two an hour, for each key by itself; refused tries do not count."""
    rule = {"type": "Rate", "limit": 2, "seconds": 3600}
    allowed = [allows(database, rule, make_batch(), at) for at in (1, 2, 3, 4, HOUR_MS)]
    assert allowed == [True, True, False, False, False]
    assert rule_objection(database, rule, make_batch(), 5).endswith("until 1970-01-01 01:00:00 UTC.")
    assert allows(database, rule, make_batch(), 5, key="q")
    allowed = [allows(database, rule, make_batch(), HOUR_MS + at) for at in (1, 1, 2, 2)]
    assert allowed == [True, False, True, False]


@pytest.mark.parametrize(
    ("begin", "end", "hours"),
    [
        ("08:00", "18:00", set(range(8, 18))),
        ("22:00", "06:00", {22, 23, *range(6)}),
        ("00:00", "00:00", set(range(24))),
    ],
)
def test_a_time_rule_allows_signing_only_in_its_hours_and_days(
    database: NodeDatabase, begin: str, end: str, hours: set[int]
) -> None:
    rule = {"type": "TimeOfDay", "from": begin, "until": end, "days": [4]}
    thursday = int(datetime(2026, 12, 17, tzinfo=UTC).timestamp() * 1000)
    said = [rule_objection(database, rule, make_batch(), thursday + hour * HOUR_MS) for hour in range(48)]
    assert {hour for hour, refusal in enumerate(said) if not refusal} == hours
    # The next Thursday, at its first hour that is allowed.
    assert said[47].endswith(f"until 2026-12-24 {min(hours):02}:00:00 UTC.")


@pytest.mark.core
@pytest.mark.parametrize(
    ("rule", "field"),
    [
        ({}, "type"),
        ({"type": "HashAlgo", "hash_algos": ["md5"]}, "hash_algos"),
        ({"type": "HashAlgo", "hash_algos": []}, "hash_algos"),
        ({"type": "Path", "paths": ["m/0'"]}, "paths"),
        ({"type": "Rate", "limit": 0, "seconds": 1}, "limit"),
        ({"type": "TimeOfDay", "from": "08:00", "until": "18:00", "days": [0]}, "days"),
        ({"type": "TimeOfDay", "from": "08:00", "until": "25:00"}, "until"),
        ({"type": "TimeOfDay", "from": "08:00", "until": "18:00", "day": [1]}, "day: is not a field"),
        ({"type": "Rate", "limit": 1, "seconds": 1, "days": [1]}, "days: is not a field"),
    ],
)
def test_an_invalid_rule_is_refused_with_the_name_of_the_field(rule: dict[str, Any], field: str) -> None:
    with pytest.raises(VertexError, match=field):
        normalize_rule(rule)


@pytest.mark.core
def test_only_configured_relays_and_rule_servers_are_allowed() -> None:
    settings = VertexSettings(
        relay="https://relay.example.com",
        other_relays=("http://127.0.0.1:8710",),
        rule_servers=("https://rules.example.com/v1",),
    )
    assert (
        settings.resolve_relay("relay.example.com")
        == settings.resolve_relay("Relay.example.com:443")
        == settings.relay
    )
    assert settings.resolve_relay("127.0.0.1:8710") == "http://127.0.0.1:8710"
    for address in ("127.0.0.1", "relay.example.com:80", "example.com", "", "relay.example.com/"):
        assert settings.resolve_relay(address) is None
    assert settings.allows_rule_server("https://rules.example.com/v1/sign?a=1")
    for url in (
        "https://rules.example.com/v2",
        "https://rules.example.com/v1.evil",
        "https://rules.example.com/v1/../v2",
        "https://rules.example.com@evil.example/v1",
        "http://rules.example.com/v1",
    ):
        assert not settings.allows_rule_server(url)


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("", ""),
        ("bare_digests = 1", "bad_policy"),
        ('rights = ["fly"]', "bad_policy"),
        ("max_batch = 65", "bad_policy"),
        ('share_backup = "yes"', "bad_policy"),
        ('relay_tokn = "x"', "bad_policy"),
        ('other_relays = ["http://relay.example.com"]', "tls_required"),
    ],
)
def test_a_valid_api_toml_loads_and_invalid_settings_are_refused(
    tmp_path: Path, line: str, code: str
) -> None:
    (tmp_path / "api.toml").write_text(f'version = 1\nrelay = "https://relay.example.com"\n{line}\n')
    if not code:
        assert load_settings(tmp_path) == VertexSettings(relay="https://relay.example.com")
        return
    with pytest.raises(NodeError) as refused:
        load_settings(tmp_path)
    assert refused.value.code == code


@pytest.mark.core
def test_the_api_is_disabled_without_api_toml(tmp_path: Path) -> None:
    with pytest.raises(NodeError) as refused:
        load_settings(tmp_path)
    assert refused.value.code == "api_disabled"


def test_an_api_key_is_not_stored_in_the_clear_and_fails_if_expired_or_edited(database: NodeDatabase) -> None:
    """Neither a reader nor a writer of the database gets more than the admin gave."""
    users = VertexUserStore(database, DataKey(bytes(32)))
    user_id = users.create("eve", 0)
    key = users.create_api_key(user_id, ["sign"], expires_at=1000)
    found = users.authenticate(key, 999)
    assert found is not None
    assert (found.user_id, set(found.rights)) == (user_id, {"sign"})
    assert users.authenticate(key, 1000) is None
    stored = b"".join(bytes(str(row).encode()) for row in database.rows("SELECT * FROM api_keys"))
    assert key.encode() not in stored
    for change in ("rights = 'sign export'", "user_id = ''", "expires_at = 0"):
        database.execute(f"UPDATE api_keys SET {change}")  # noqa: S608
        assert users.authenticate(key, 999) is None
        database.execute("UPDATE api_keys SET rights = 'sign', user_id = ?, expires_at = 1000", (user_id,))
    assert users.authenticate(key, 999)


def test_rotating_the_admin_key_invalidates_the_previous_one(database: NodeDatabase) -> None:
    users = VertexUserStore(database, DataKey(bytes(32)))
    first, second = users.rotate_admin_key(), users.rotate_admin_key()
    assert users.authenticate(first, 0) is None
    admin = users.authenticate(second, 0)
    assert admin is not None
    assert admin.is_admin


@pytest.mark.security
def test_a_policy_that_is_replaced_and_deleted_during_a_request_still_applies(
    database, database_url, tmp_path, monkeypatch
):
    policies = VertexPolicyStore(database, None)
    rule = {**normalize_rule({"type": "Path", "paths": ["m/1"]}), "actions": ["sign"]}
    rule_ids = (policies.add_rule("paths", rule),)
    policies.attach_to_key("party", policies.create_policy("old", rule_ids))
    read_rules = policies.policy_rules

    def replace_and_read_rules(policy_id):
        with closing(open_database(tmp_path / "state", database_url)) as other:
            administrator = VertexPolicyStore(other, None)
            administrator.attach_to_key("party", administrator.create_policy("new", rule_ids))
            administrator.delete_policy(policy_id)
        return read_rules(policy_id)

    monkeypatch.setattr(policies, "policy_rules", replace_and_read_rules)
    with pytest.raises(VertexError, match="paths forbids"):
        policies.enforce("nobody", KeyUse("sign", "ecdsa", "party", 0, make_batch(2)))


@pytest.mark.core
def test_stored_policies_are_enforced_and_cannot_be_deleted_while_in_use(
    database: NodeDatabase, tmp_path: Path
) -> None:
    """The longer story is in test_errors.py; this one runs on Postgres too."""
    secret = UnlockSecret("key-file", bytes(32))
    store = NodeStore(database)
    create_node(store, secret, "api")
    policies = VertexPolicyStore(
        database, RuleServerClient(store, store.keyring().unlock(secret), store.card().node_id)
    )
    VertexUserStore(database, DataKey(bytes(32)))
    rule_id = policies.add_rule(
        "paths", {**normalize_rule({"type": "Path", "paths": ["m/1"]}), "actions": ["sign"]}
    )
    policy_id = policies.create_policy("all", (rule_id, rule_id))
    policies.attach_to_key("party", policy_id)
    assert policies.effective_policy("nobody", "party") == (policy_id, "key")
    with pytest.raises(VertexError, match="paths forbids"):
        policies.enforce("nobody", KeyUse("sign", "ecdsa", "party", 0, make_batch(2)))
    for act, err_type in (
        (lambda: policies.delete_policy(policy_id), "policy_in_use_by_keys"),
        (lambda: policies.delete_rule(rule_id), "rule_in_use"),
        (lambda: policies.create_policy("all", ()), "unique_violation"),
    ):
        with pytest.raises(VertexError) as refused:
            act()
        assert refused.value.err_type == err_type
    policies.remove_from_policy(policy_id, rule_id)
    policies.attach_to_key("party", "")
    policies.delete_policy(policy_id)
    policies.delete_rule(rule_id)
    assert (policies.list_policies(), policies.list_rules()) == ({}, {})


def test_serving_on_a_non_loopback_address_requires_tls(tmp_path: Path) -> None:
    service = make_service(tmp_path)
    with pytest.raises(NodeError) as refused:
        serve(service, service.database, "0.0.0.0", 0, None)  # noqa: S104
    assert refused.value.code == "tls_required"


HOSTILE: tuple[Any, ...] = (
    *(None, "", " ", "x" * 300, "0" * 64, "\x00", "\ud800"),
    *(0, -1, 2**70, 1.5, True, [], [None], ["x"] * 200, {}),
)
USUAL = {"string": "00000000-0000-4000-8000-000000000000", "integer": 2, "array": [], "object": {}}


@pytest.mark.core
def test_no_bad_parameter_value_crashes_an_endpoint(tmp_path: Path) -> None:
    """Every parameter of every endpoint, one bad value at a time: never a crash."""
    service = make_service(tmp_path)
    admin = service.users.rotate_admin_key()
    user = service.users.create_api_key(service.users.create("eve", 0), RIGHTS)
    api, refused = VertexApp(service), 0
    for endpoint in api.endpoints:
        key = admin if endpoint.access is AccessLevel.ADMIN else user
        usual = {name: USUAL[param.schema["type"]] for name, param in endpoint.params.types().items()}
        for given in ({**usual, name: value} for name in usual for value in HOSTILE):
            with suppress(VertexError, NodeError):
                api._dispatch(endpoint, given, key, wait=True)
                refused -= 1
            refused += 1
    assert refused > 2000
    service.database.close()


SIGN = {"key_id": "x", "room_uuid": USUAL["string"], "msg": "00"}


@pytest.mark.parametrize(
    ("path", "given", "refused"),
    [
        (
            "/ecdsa/sign",
            {"hash_algo": "sha256", "path": [7]},
            "path: unknown parameter; this endpoint accepts key_id",
        ),
        ("/ecdsa/sign", {"hash_algo": "sha256", "message": "00", "msg": None}, "message: unknown parameter"),
        ("/ecdsa/sign", {"hash_algo": "sha256", "msg": None}, "msg: is missing"),
        ("/ed25519/sign", {"hash_algo": "sha256"}, "hash_algo: must be none"),
        ("/ed25519/sign", {"hash_algo": "NONE", "tweak": None}, "key_id_not_exists"),
        ("/bip340/sign", {"derivation_path": None}, "key_id_not_exists"),
    ],
)
def test_a_misspelt_parameter_is_refused(
    tmp_path: Path, path: str, given: dict[str, Any], refused: str
) -> None:
    """Alone and in a batch: what is not applied would sign with another key."""
    service = make_service(tmp_path)
    user = service.users.create_api_key(service.users.create("eve", 0), RIGHTS)
    calls = {endpoint.path: endpoint for endpoint in VertexApp(service).endpoints}
    with pytest.raises((VertexError, NodeError)) as raised:
        VertexApp(service)._dispatch(calls[path], SIGN | given, user, wait=True)
    error = VertexError.from_error(raised.value)
    assert refused in f"{error.err_type} {error.message}"
    batch = {"sign_requests": [SIGN | given]}
    answer = VertexApp(service)._dispatch(calls[path.replace("sign", "batch-sign")], batch, user, wait=True)
    assert answer == [{"Error": error.to_json()}]
    service.database.close()


@pytest.mark.core
def test_a_sign_only_api_key_cannot_export_import_or_delete_a_share(tmp_path: Path) -> None:
    service = make_service(tmp_path)
    service.settings = replace(service.settings, share_backup="plaintext")
    user_id = service.users.create("eve", 0)
    signs, all_rights = (service.users.create_api_key(user_id, rights) for rights in (["sign"], RIGHTS))
    key_id, api = service.ceremonies.create("ecdsa", user_id).key_id, VertexApp(service)
    key, saved = {"key_id": key_id}, {"key_share": "AAAA", "export_type": "plaintext"}
    for path, given, otherwise in (
        ("/ecdsa/backup/export-key-share", key, "key_operation_before_keygen"),
        ("/ecdsa/backup/import-key-share", saved, "bad_request_params"),
        ("/ecdsa/delete-key-share/{key_id}", key, ""),
    ):
        endpoint = next(each for each in api.endpoints if each.path == path)
        assert error_type(api, endpoint, given, signs) == "policy_validation_failed"
        assert error_type(api, endpoint, given, all_rights) == otherwise
    service.database.close()


def test_r25_a_key_is_superseded_once_its_successor_is_usable(tmp_path: Path) -> None:
    service = make_service(tmp_path)
    user_id = service.users.create("eve", 0)
    old = service.ceremonies.create("ecdsa", user_id)
    new = service.keys.create("ecdsa", user_id, old.created_at + 1, source=old)
    api, user = VertexApp(service), service.users.create_api_key(user_id, RIGHTS)
    listed = next(each for each in api.endpoints if each.path == "/ecdsa/keys")
    for state in (RUNNING, BOUND, READY):
        service.keys.update(new, state=state)
        shown = api._dispatch(listed, {}, user, wait=True)["keys"][0]["superseded_by"]
        assert shown == (new.key_id if state == READY else None)
    service.database.close()


def error_type(api: VertexApp, endpoint: VertexEndpoint, given: dict[str, Any], key: str) -> str:
    """The type of the error that a call gets, "" for none."""
    try:
        api._dispatch(endpoint, given, key, wait=True)
    except (VertexError, NodeError) as error:
        return VertexError.from_error(error).err_type
    return ""
