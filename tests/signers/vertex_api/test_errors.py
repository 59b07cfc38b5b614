"""Tests of the node API's closed list of error types, each provoked on a live node, and of policy
decisions.
"""

import select
import socket
import sqlite3
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from mpc.curves import ED25519
from signers.vertex_api.errors import BAD_REQUEST_TYPES
from tests.services.server import free_port
from tests.signers.vertex_api.nodes import ApiNode, ApiRefusal, Client, Party, key_gen, room, running_nodes
from tests.signers.vertex_api.rule_servers import RuleServer, approve, rule_server

Scene = Callable[[ApiNode], object]
_RULE_PORT = free_port()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiNode]:
    """One node that may hold keys alone, so that a ceremony needs nobody else."""
    dead_relay = f"http://127.0.0.1:{free_port()}"
    settings = {
        "single_holder": True,
        "max_batch": 2,
        "patience": 2,
        "other_relays": [dead_relay],
        "rule_servers": [f"http://127.0.0.1:{_RULE_PORT}/rules"],
    }
    with running_nodes(tmp_path_factory.mktemp("errors"), 1, **settings) as (only,):
        yield only


def own_key(node: ApiNode, scheme: str = "ed25519", client: Client | None = None) -> Party:
    (party,) = key_gen([client or node.user], scheme, threshold=1)
    return party


def sign(party: Party, **more: Any) -> Any:
    return party.post("sign", room_uuid=room(party, 1), **{"msg": "00", **more})


def repeat_keygen(node: ApiNode) -> object:
    party = own_key(node)
    body = {"keygen_ids": [], "threshold": 1, "room_uuid": room(party, 1)}
    return party.post("keygen", **body)


def short_of_holders(node: ApiNode) -> object:
    party = own_key(node)
    return party.post("sign", room_uuid=room(party, 2), msg="00")


def dead_relay(node: ApiNode) -> object:
    (relay,) = node.setting("other_relays")
    return node.user.post("/create-room", room_size=2, relay_address=relay.removeprefix("http://"))


def rule(node: ApiNode, name: str) -> str:
    body = {"name": name, "rule": {"type": "Rate", "limit": 1, "seconds": 60}}
    return str(node.admin.post("/admin/policies/add-built-in-rule", **body)["rule_id"])


def policy(node: ApiNode, name: str, *rules: str) -> str:
    return str(node.admin.post("/admin/policies/create-policy", name=name, rules=list(rules))["policy_id"])


def rule_in_use(node: ApiNode) -> object:
    used = rule(node, "used")
    policy(node, "user of it", used)
    return node.admin.delete("/admin/policies/delete-rule", rule_id=used)


def rule_not_in_policy(node: ApiNode) -> object:
    body = {"policy_id": policy(node, "empty"), "rule_id": rule(node, "elsewhere")}
    return node.admin.post("/admin/policies/remove-rule-from-policy", **body)


def policy_in_use_by_users(node: ApiNode) -> object:
    made, user = policy(node, "default"), node.admin.post("/admin/create-user")
    node.admin.post("/admin/policies/attach-policy-to-user", user_id=user["user_id"], policy_id=made)
    return node.admin.delete("/admin/policies/delete-policy", policy_id=made)


def policy_in_use_by_keys(node: ApiNode) -> object:
    made, key_id = policy(node, "of a key"), own_key(node).key_id
    node.admin.post("/admin/policies/attach-policy-to-key", key_id=key_id, policy_id=made)
    return node.admin.delete("/admin/policies/delete-policy", policy_id=made)


def user_with_keys(node: ApiNode) -> object:
    made = node.admin.post("/admin/create-user")
    Party(Client(node.admin.url, made["api_key"]), "ecdsa")
    return node.admin.delete("/admin/delete-user", user_id=made["user_id"])


def unknown_api_key(node: ApiNode) -> object:
    made = node.admin.post("/admin/create-user")
    return node.admin.delete("/admin/revoke-api-key", user_id=made["user_id"], api_key="x")


def repeat_action(act: Callable[[], object]) -> object:
    act()
    return act()


SCENES: dict[str, Scene] = {
    "already_performed_keygen": repeat_keygen,
    "api_key_not_found": unknown_api_key,
    "bad_n_and_t_params": lambda node: Party(node.user, "ecdsa").post(
        "keygen", keygen_ids=[], threshold=2, room_uuid="00000000-0000-4000-8000-000000000000"
    ),
    "bad_request_params": lambda node: sign(own_key(node), msg="xyz"),
    "batch_too_large": lambda node: node.user.post("/ecdsa/batch-sign", sign_requests=[{}] * 3),
    "executor_result": short_of_holders,
    "key_id_not_exists": lambda node: node.user.post("/ecdsa/derive-pubkey", key_id="none"),
    "key_operation_before_keygen": lambda node: sign(Party(node.user, "bip340")),
    "policy_in_use_by_keys": policy_in_use_by_keys,
    "policy_in_use_by_users": policy_in_use_by_users,
    "policy_not_found": lambda node: node.admin.delete("/admin/policies/delete-policy", policy_id="none"),
    "policy_validation_failed": lambda node: own_key(node).post(
        "export/full", room_uuid="00000000-0000-4000-8000-000000000000", export_to="x"
    ),
    "room_creation_problem": dead_relay,
    "rule_in_use": rule_in_use,
    "rule_not_found": lambda node: node.admin.delete("/admin/policies/delete-rule", rule_id="none"),
    "rule_not_in_policy": rule_not_in_policy,
    "server_share_backup_setting_disabled": lambda node: node.user.get(
        f"/ed25519/backup/export-key-share/{own_key(node).key_id}"
    ),
    "unique_violation": lambda node: repeat_action(lambda: rule(node, "same name")),
    "user_has_associated_keys": user_with_keys,
    "user_id_not_exists": lambda node: node.admin.delete("/admin/delete-user", user_id="none"),
    "user_name_already_exists": lambda node: repeat_action(
        lambda: node.admin.post("/admin/create-user", name="eve")
    ),
    "you_have_to_be_admin": lambda node: node.user.get("/admin/list-all-system-keys"),
}


def test_every_bad_request_type_has_a_test_scenario() -> None:
    assert set(SCENES) == set(BAD_REQUEST_TYPES)


@pytest.mark.parametrize("err_type", BAD_REQUEST_TYPES)
def test_each_bad_request_returns_400_with_its_error_type(node: ApiNode, err_type: str) -> None:
    with pytest.raises(ApiRefusal) as refused:
        SCENES[err_type](node)
    assert (refused.value.status, refused.value.err_type) == (400, err_type)


@pytest.mark.parametrize("api_key", ["", "x", "Bearer x"])
def test_a_missing_or_invalid_api_key_returns_401(node: ApiNode, api_key: str) -> None:
    with pytest.raises(ApiRefusal) as refused:
        Client(node.admin.url, api_key).get("/ecdsa/create")
    assert (refused.value.status, refused.value.err_type) == (401, "access_denied")


@pytest.mark.parametrize("call", ["GET /none", "GET /ecdsa/sign", "POST /ecdsa/create/"])
def test_an_unknown_path_or_method_returns_404(node: ApiNode, call: str) -> None:
    method, path = call.split()
    with pytest.raises(ApiRefusal) as refused:
        node.user.call(method, path)
    assert (refused.value.status, refused.value.err_type) == (404, "not_found")


def test_a_database_error_returns_500_and_the_api_recovers(node: ApiNode) -> None:
    """The node's table of keys is gone for a moment."""
    with sqlite3.connect(node.node.folder / "node.sqlite3") as database:
        database.execute("ALTER TABLE local_keys RENAME TO away")
        database.commit()
        try:
            with pytest.raises(ApiRefusal) as refused:
                node.user.get("/ecdsa/keys")
        finally:
            database.execute("ALTER TABLE away RENAME TO local_keys")
    assert (refused.value.status, refused.value.err_type) == (500, "internal_problem")
    assert node.user.get("/ecdsa/keys")


def test_an_api_key_is_accepted_with_a_bearer_prefix(node: ApiNode) -> None:
    bearer = Client(node.admin.url, f"Bearer {node.user.api_key}")
    assert bearer.get("/ecdsa/keys") == node.user.get("/ecdsa/keys")


def test_a_gateway_query_parameter_is_ignored_but_invalid_admin_parameters_are_refused(node: ApiNode) -> None:
    """Some Sodot clients send requests in this form. None of the admin's options is ignored."""
    assert node.user.get("/ecdsa/keys?vertex=2") == node.user.get("/ecdsa/keys")
    with pytest.raises(ApiRefusal, match="lifetime: unknown parameter"):
        node.admin.get("/admin/create-user?lifetime=60")
    with pytest.raises(ApiRefusal, match="lifetime_s: must be an integer"):
        node.admin.get("/admin/create-user?lifetime_s=60&lifetime_s=3600")


def test_a_key_of_another_user_or_scheme_is_reported_as_nonexistent(node: ApiNode) -> None:
    party, other = own_key(node), node.new_user()
    calls: tuple[Callable[[], object], ...] = (
        lambda: other.post("/ed25519/derive-pubkey", key_id=party.key_id),
        lambda: other.delete(f"/ed25519/delete-key-share/{party.key_id}"),
        lambda: party.client.post("/ecdsa/derive-pubkey", key_id=party.key_id),
    )
    for call in calls:
        with pytest.raises(ApiRefusal, match="key_id_not_exists"):
            call()


def test_a_relay_address_that_the_operator_has_not_allowed_is_refused(node: ApiNode) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        other = f"127.0.0.1:{listener.getsockname()[1]}"
        for address in (other, f"{other}/@127.0.0.1"):
            with pytest.raises(ApiRefusal, match="relay_address"):
                node.user.post("/create-room", room_size=2, relay_address=address)
        assert not select.select([listener], [], [], 0)[0]


def test_a_revoked_api_key_is_denied_access(node: ApiNode) -> None:
    made = node.admin.post("/admin/create-user")
    client = Client(node.admin.url, made["api_key"])
    assert client.get("/ecdsa/keys") == {"keys": []}
    node.admin.delete("/admin/revoke-api-key", **made)
    with pytest.raises(ApiRefusal, match="access_denied"):
        client.get("/ecdsa/keys")


def test_r18_bare_digests_are_refused_unless_the_operator_enables_them(node: ApiNode) -> None:
    party = own_key(node, "ecdsa")
    for algorithm, message in (("NONE", "11" * 32), ("sha256", "11" * 32), ("keccak256", "1901" + "11" * 64)):
        with pytest.raises(ApiRefusal, match="bare_digests"):
            sign(party, msg=message, hash_algo=algorithm)
    assert sign(party, msg="11" * 32, hash_algo="keccak256")["der"]


def test_a_keys_rate_limit_carries_over_to_its_refreshed_key(node: ApiNode) -> None:
    party = own_key(node)
    made = policy(node, "one a minute", rule(node, "one a minute"))
    node.admin.post("/admin/policies/attach-policy-to-key", key_id=party.key_id, policy_id=made)
    found = node.admin.get(f"/admin/policies/get-effective-key-policy?key_id={party.key_id}")
    assert (found["attached"], found["policy"]["rules"][0]["rule"]["limit"]) == ("key", 1)
    assert sign(party)["signature"]
    renewed = party.with_key(party.post("refresh", room_uuid=room(party, 1))["key_id"])
    for key in (party, renewed):
        with pytest.raises(ApiRefusal, match="one a minute"):
            sign(key)


@pytest.mark.parametrize("algorithm", ["ES256", "RS256"])
def test_signing_under_an_external_rule_needs_the_rule_servers_valid_approval(
    node: ApiNode, algorithm: str
) -> None:
    with rule_server(_RULE_PORT, algorithm) as server:
        server.identity = node.user.get("/identity-pubkey")
        client = node.new_user()
        party = own_key(node, client=client)
        _under(node, party, server)
        assert sign(party, msg="aabb", extra_data="01", derivation_path=[7])["signature"]
        (question,) = server.questions
        public = party.post("derive-pubkey", derivation_path=[7])["pubkey"]
        assert question["action"] == "sign_ed25519"
        assert question["request"] == {"msg": "aabb", "derivation_path": [7], "derived_pubkey": public}
        assert question["extra_data"] == "01"

        wrong: list[Callable[[dict[str, Any]], dict[str, Any]]] = [
            lambda question: {**approve(question), "approved": False},
            lambda question: {**approve(question), "approved": "true"},
            lambda question: {"request_id": question["request_id"]},
            lambda question: {**approve(question), "request_id": "another"},
            lambda question: {**approve(question), "exp": 1},
        ]
        for answer in wrong:
            server.answer = answer
            with pytest.raises(ApiRefusal, match="policy_validation_failed"):
                sign(party)
        server.answer, server.status = approve, 302
        with pytest.raises(ApiRefusal, match="policy_validation_failed"):
            sign(party)
        # The right answer by somebody else.
        server.status, server.key = 200, RuleServer("", algorithm).key
        with pytest.raises(ApiRefusal, match="Signature verification failed"):
            sign(party)
    # Nobody answers: no.
    with pytest.raises(ApiRefusal, match="policy_validation_failed"):
        sign(party)


def test_a_rule_server_url_that_the_operator_has_not_allowed_is_refused(node: ApiNode) -> None:
    key = RuleServer("", "ES256").public_key
    for url in (
        f"http://127.0.0.2:{_RULE_PORT}/rules",
        f"http://127.0.0.1:{_RULE_PORT}/rulesX",
        f"http://127.0.0.1:{_RULE_PORT}/rules/../x",
    ):
        body = {"name": "away", "jwt_alg": "ES256", "pubkey": key, "url": url}
        with pytest.raises(ApiRefusal, match="rule_servers"):
            node.admin.post("/admin/policies/add-external-rule", **body)


def _under(node: ApiNode, party: Party, server: RuleServer) -> None:
    """Put a key under a policy with this server's rule."""
    name = server.algorithm
    body = {"name": name, "jwt_alg": name, "pubkey": server.public_key, "url": server.url}
    made = policy(node, name, node.admin.post("/admin/policies/add-external-rule", **body)["rule_id"])
    node.admin.post("/admin/policies/attach-policy-to-key", key_id=party.key_id, policy_id=made)


def test_an_import_validates_the_private_key_and_reports_duplicates(node: ApiNode) -> None:
    client = node.new_user(rights=["import"])

    def enter(scheme: str, private_key: str) -> tuple[Party, Any]:
        party = Party(client, scheme)
        body = {"keygen_ids": [], "threshold": 1, "room_uuid": room(party, 1)}
        return party, party.post("import/key-importer", private_key=private_key, **body)

    first, answer = enter("ed25519", f"{6:02x}" * 32)
    assert answer == {}
    # The scalar itself, as this API has always documented it.
    point = ED25519.base_multiply(b"\x06" * 32)
    assert first.post("derive-pubkey") == {"pubkey": point.encoded.hex()}
    _, answer = enter("ed25519", f"0x{6:02x}" + f"{6:02x}" * 31 + "\r\n")
    assert answer == {"same_key_as": [first.key_id]}
    address = "1BvBMSEYstWetqTFn5Au4m4GFg7xJaNVN2"
    with pytest.raises(ApiRefusal, match="an address"):
        enter("ecdsa", address)
    with pytest.raises(ApiRefusal, match="send only the private key itself"):
        enter("ecdsa", "abandon " * 11 + "about m/44h")
