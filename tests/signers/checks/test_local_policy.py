"""Tests of a node's local policy: it denies by default and rejects what R11 forbids."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from chains.address_types import ADDRESS_TYPES
from mpc.signing import Tweak
from signers.checks.rules import local_policy
from signers.checks.rules.rule_input import RuleInput
from signers.checks.rules.toml_file import MAX_FILE_BYTES, TomlTable, parse_toml_document
from signers.errors import NodeError, RefusalError
from signers.vertex_api.settings import VertexSettings
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.signers.builders import ORGANISATION
from tests.signers.checks import local_rules
from tests.signers.sample_files import sample
from tests.signers.world import ASK_POLICY, DEMO_POLICY, VAULT, World
from tests.wire.builders import EXPECTED, intent
from wire.codec.canonical_json import canonical_bytes
from wire.intents.intent import REQUEST_TYPES, Intent
from wire.intents.payloads import complete_new_batch
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload

__all__ = ["sample"]

OTHER = "7d235d04-8439-4abc-a3d6-8eb749685d72"
LOOPBACK, REMOTE = "http://127.0.0.1:8000", "https://quorate.example.com"
RULE = {"types": ["KeyGen"], "vaults": ["*"], "action": "ask"}
SIGN = RULE | {"types": ["Sign"]}
# R33: what a passkey on the coordinator's page may decide alone has limits.
PAY = SIGN | {"action": "passkey", "to": ["payroll"], "most": {"ETH": "1"}}


def code_and_message(document: dict[str, Any], url: str = REMOTE) -> tuple[str, str]:
    with pytest.raises(NodeError) as caught:
        local_policy.parse_policy(document, url)
    return caught.value.code, caught.value.message


def verdict(world: World) -> tuple[str, str]:
    request = world.open_request()
    world.sync("a")
    record = world.store("a").requests.get(request.digest)
    assert record is not None
    return record.verdict, record.code


@pytest.mark.core
def test_without_a_file_everything_is_refused(world: World) -> None:
    (world.state("a") / "policy.toml").unlink()
    assert verdict(world) == ("refused", "no_rule")


@pytest.mark.parametrize(
    "change",
    [
        lambda text: text.replace('vaults = ["*"]', f'vaults = ["{OTHER}"]'),
        lambda text: text.replace("'KeyGen', ", ""),
        lambda text: text + f'organisations = ["{OTHER}"]\n',
        lambda text: "version = 7\n",
        lambda text: "not toml at all [",
        lambda text: text.replace("version = 7", "version = 8"),
    ],
    ids=["vault", "type", "organisation", "no rules", "broken", "unknown version"],
)
def test_without_a_rule_that_fits_a_request_is_refused(world: World, change: Callable[[str], str]) -> None:
    (world.state("a") / "policy.toml").write_text(change(ASK_POLICY))
    assert verdict(world) == ("refused", "no_rule")


@pytest.mark.core
def test_a_rule_may_name_its_organisations(world: World) -> None:
    (world.state("a") / "policy.toml").write_text(
        ASK_POLICY + f'organisations = ["{OTHER}", "{ORGANISATION}"]\n'
    )
    assert verdict(world) == ("ask", "")


@pytest.mark.core
def test_the_first_matching_rule_decides(world: World) -> None:
    text = (
        ASK_POLICY.replace('["*"]', f'["{VAULT}"]')
        + "minimum_threshold = 3\n"
        + ASK_POLICY.split("7\n", 1)[1]
    )
    (world.state("a") / "policy.toml").write_text(text)
    assert verdict(world) == ("refused", "threshold_below_floor")


@pytest.mark.parametrize("type", [type for type in REQUEST_TYPES if type not in ("Refresh", "Sign")])
def test_r11_auto_is_refused_for_everything_but_a_refresh_and_signing(type: str) -> None:
    document = {"version": 7, "rule": [RULE | {"types": ["Refresh", type], "action": "auto"}]}
    code, message = code_and_message(document)
    assert code == "auto_not_allowed"
    assert "rule[0].action" in message
    # Nor does a loopback coordinator alone allow it.
    assert code_and_message(document, LOOPBACK)[0] == "auto_not_allowed"


@pytest.mark.parametrize("type", ["Refresh", "Sign"])
def test_r11_refresh_and_sign_rules_may_be_automatic(type: str) -> None:
    safeguards = {"requesters": ["*"], "texts_only": True} if type == "Sign" else {}
    rule = RULE | {"types": [type], "action": "auto"} | safeguards
    assert local_policy.parse_policy({"version": 7, "rule": [rule]}, REMOTE).rules[0].action == "auto"


@pytest.mark.parametrize(
    "url", [REMOTE, "", "http://10.0.0.1", "https://127.0.0.1.example.com", "http://localhost.evil"]
)
def test_r11_the_demo_works_on_loopback_only(url: str) -> None:
    assert code_and_message({"version": 7, "demo": True, "rule": [RULE]}, url)[0] == "demo_needs_loopback"


@pytest.mark.parametrize("url", [LOOPBACK, "http://localhost:8000", "http://[::1]:8000"])
def test_r11_demo_mode_allows_otherwise_forbidden_auto_rules_on_loopback(url: str) -> None:
    rules = local_policy.parse_policy({"version": 7, "demo": True, "rule": [RULE | {"action": "auto"}]}, url)
    assert rules.demo
    assert rules.rules[0].action == "auto"


@pytest.mark.core
def test_r11_a_demo_policy_moved_to_a_remote_coordinator_allows_nothing(world: World) -> None:
    (world.state("a") / "policy.toml").write_text(DEMO_POLICY)
    world.store("a").set_setting("coordinator", REMOTE)
    assert verdict(world) == ("refused", "no_rule")


def test_r11_demo_mode_logs_one_warning(world: World, caplog: pytest.LogCaptureFixture) -> None:
    (world.state("a") / "policy.toml").write_text(DEMO_POLICY)
    world.sync("a")
    world.sync("a")
    loud = [record for record in caplog.records if "DEMO" in record.getMessage()]
    assert len(loud) == 1
    assert loud[0].levelname == "WARNING"


@pytest.mark.parametrize(
    ("document", "named"),
    [
        ({}, "version"),
        ({"version": True}, "version"),
        ({"version": 7, "rules": []}, "rules: unknown"),
        ({"version": 7, "demo": "yes"}, "demo"),
        ({"version": 7, "rule": RULE}, "rule: must be a list of [[rule]] tables"),
        ({"version": 7, "rule": 7}, "rule: must be a list of [[rule]] tables"),
        ({"version": 7, "passkey_alone": ["Pay"]}, "passkey_alone"),
        ({"version": 7, "introductions": ["Treasury bills"]}, "introductions[0]"),
        ({"version": 7, "passkey_alone": ["Refresh", "Export"]}, "passkey_alone[1]: must be one of"),
        ({"version": 7, "rule": [RULE | {"action": "yes"}]}, "rule[0].action"),
        ({"version": 7, "rule": [RULE | {"types": ["Keygen"]}]}, "rule[0].types"),
        ({"version": 7, "rule": [RULE | {"types": "KeyGen"}]}, "rule[0].types"),
        ({"version": 7, "rule": [RULE, RULE | {"vault": ["*"]}]}, "rule[1].vault: unknown"),
        ({"version": 7, "rule": [RULE | {"minimum_threshold": 1}]}, "rule[0].minimum_threshold"),
        ({"version": 7, "rule": [RULE | {"minimum_threshold": True}]}, "rule[0].minimum_threshold"),
        ({"version": 7, "rule": [RULE | {"minimum_threshold": "3"}]}, "rule[0].minimum_threshold"),
        ({"version": 7, "rule": [RULE | {"vaults": [7]}]}, "rule[0].vaults"),
        ({"version": 7, "rule": [RULE | {"vaults": [""]}]}, "rule[0].vaults"),
        ({"version": 7, "rule": [RULE | {"delay": -1}]}, "rule[0].delay"),
        ({"version": 7, "rule": [RULE | {"delay": 7 * 24 * 3600 + 1}]}, "rule[0].delay"),
        ({"version": 7, "rule": [RULE | {"delay": "1 day"}]}, "rule[0].delay"),
        ({"version": 7, "rule": [RULE | {"delay": True}]}, "rule[0].delay"),
        ({"version": 7, "rule": [{"types": ["KeyGen"], "action": "ask"}]}, "rule[0].vaults"),
        ({"version": 7, "rule": [7]}, "rule: must be a list of [[rule]] tables"),
        ({"version": 7, "rule": [RULE | {"schemes": ["ecdsa"]}]}, "rule[0].schemes: is allowed only in"),
        ({"version": 7, "rule": [SIGN | {"schemes": ["rsa"]}]}, "rule[0].schemes"),
        ({"version": 7, "rule": [SIGN | {"paths": ["0/7"]}]}, "rule[0].paths"),
        ({"version": 7, "rule": [SIGN | {"paths": ["m/0'"]}]}, "rule[0].paths"),
        ({"version": 7, "rule": [SIGN | {"bare_digests": "no"}]}, "rule[0].bare_digests"),
        ({"version": 7, "rule": [PAY | {"types": ["Sign", "Refresh"]}]}, 'has types = ["Sign"]'),
        ({"version": 7, "rule": [SIGN | {"action": "passkey", "to": ["*"]}]}, '["Sign"] and sets both `to`'),
        (
            {"version": 7, "rule": [SIGN | {"action": "passkey", "most": {"ETH": "1"}}]},
            "sets both `to` and `most`",
        ),
    ],
)
def test_an_invalid_rules_file_is_refused_with_the_name_of_the_entry(
    document: dict[str, Any], named: str
) -> None:
    code, message = code_and_message(document)
    assert code == "bad_policy"
    assert named in message


def test_r5_introductions_are_allowed_only_for_the_vaults_that_the_rules_list() -> None:
    for named, lets in (([], False), ([OTHER], True), (["*"], True), ([OTHER.replace("7", "8")], False)):
        rules = local_policy.parse_policy({"version": 7, "introductions": named, "rule": [PAY]}, REMOTE)
        assert rules.allows_introductions(OTHER) is lets


@pytest.mark.core
def test_a_file_of_a_later_version_is_refused() -> None:
    """Its entries may mean something else there."""
    kinds: tuple[tuple[type[TomlTable], dict[str, Any]], ...] = (
        (local_policy.LocalPolicy, {}),
        (VertexSettings, {"relay": "https://relay.example"}),
    )
    for kind, entries in kinds:
        assert parse_toml_document(entries | {"version": kind.LATEST}, kind)
        with pytest.raises(NodeError, match="version: must be 1"):
            parse_toml_document(entries | {"version": kind.LATEST + 1}, kind)


def signing_verdict(batch: SignBatch, *rules: dict[str, Any]) -> str:
    """The action of the rule that decides, or the code of the refusal."""
    try:
        chosen = local_rules.rules(*(SIGN | rule for rule in rules))
        asked = intent("Sign", sign=batch)
        return chosen.rule_for(RuleInput(asked)).action
    except RefusalError as refusal:
        return refusal.code


def batch(
    *paths: tuple[int, ...], scheme: str = "ecdsa", hash: str = "sha256", message: bytes = b"pay 1"
) -> SignBatch:
    return SignBatch(scheme, hash, tuple(BatchItem(message, path) for path in paths))


@pytest.mark.core
def test_r18_a_bare_digest_needs_a_rule_that_allows_it() -> None:
    digest = batch((0, 1), hash="none", message=bytes(32))
    assert signing_verdict(digest, {}) == "bare_digest"
    assert signing_verdict(batch((0, 1), message=bytes(32)), {}) == "bare_digest"
    assert signing_verdict(digest, {"action": "auto"}, {"bare_digests": True}) == "ask"
    assert signing_verdict(batch((0, 1)), {}) == "ask"
    # A longer one may hide one.
    typed = batch((0, 1), hash="keccak256", message=b"\x19\x01" + bytes(64))
    assert signing_verdict(typed, {}) == "bare_digest"
    assert signing_verdict(typed, {}, {"bare_digests": True}) == "ask"
    text = SignBatch("ed25519", "none", (BatchItem(b"pay 1"),))
    assert signing_verdict(text, {}) == "ask"


def test_keys_and_schemes_that_a_rule_does_not_name_are_not_signed_with() -> None:
    rule = {"paths": ["m/0", [1, 5]], "schemes": ["ecdsa", "ecdsa"]}
    assert signing_verdict(batch((0,), (0, 7), (1, 5, 2)), rule) == "ask"
    for outside in ((), (1,), (1, 6), (2, 0)):
        assert signing_verdict(batch((0, 7), outside), rule) == "no_rule"
    assert signing_verdict(batch((0, 7), scheme="bip340"), rule) == "no_rule"
    hashes = {"hash_algos": ["keccak256"]}
    assert signing_verdict(batch((0, 7)), hashes) == "no_rule"
    assert signing_verdict(batch((0, 7), hash="keccak256"), hashes) == "ask"
    # Only ECDSA leaves the hash to its caller.
    assert signing_verdict(batch((0, 7), scheme="ed25519", hash="none"), hashes) == "ask"
    # A tweak makes the key of any path from that of m/0/7.
    tweaked = BatchItem(b"pay 1", (0, 7), (Tweak(bytes(31) + b"\x01", x_only=True),))
    taproot = SignBatch("bip340", "sha256", (tweaked,))
    assert signing_verdict(taproot, {"paths": ["m/0", "m/1"]}) == "no_rule"
    assert signing_verdict(taproot, {"paths": ["m/0", "m"]}) == "ask"
    # The first rule that fits all of a batch decides.
    assert signing_verdict(batch((0, 7), (3,)), rule | {"action": "auto"}, {}) == "ask"


@pytest.mark.parametrize(
    "text",
    [
        OTHER.upper(),
        OTHER.replace("-", ""),
        f" {OTHER} ",
        f"{{{OTHER}}}",
        OTHER.replace("-", "\u2013"),
        f"\ufeff{OTHER}",
    ],
)
def test_different_spellings_of_an_id_in_a_rule_are_normalized(text: str) -> None:
    rule = RULE | {"vaults": [text], "organisations": [text]}
    (read,) = local_policy.parse_policy({"version": 7, "rule": [rule]}, REMOTE).rules
    assert (read.vaults, read.organisations) == ((OTHER,), (OTHER,))


@pytest.mark.parametrize("entry", ["vaults", "organisations"])
@pytest.mark.parametrize("text", ["Treasury", OTHER[:-1], f"{OTHER}0", "all"])
def test_a_rule_with_an_invalid_vault_or_organisation_id_is_refused(entry: str, text: str) -> None:
    """Else the rule would fit nothing, and the next one decide."""
    code, message = code_and_message({"version": 7, "rule": [RULE | {entry: ["*", text]}]})
    assert code == "bad_policy"
    assert message.startswith(f"rule[0].{entry}[1]: {text} is not a valid id")


def idle(*rules: dict[str, Any], organisation: str = "") -> dict[int, str]:
    return local_policy.parse_policy({"version": 7, "rule": list(rules)}, REMOTE).find_unreachable_rules(
        organisation
    )


@pytest.mark.core
def test_rules_that_can_never_match_are_reported() -> None:
    one = {"vaults": [OTHER]}
    assert idle(RULE | one, RULE) == {}
    assert "earlier rules already match" in idle(RULE, RULE | one)[1]
    assert idle(RULE, SIGN | one) == {}
    # Two rules together leave nothing of it; one of them leaves a part.
    both = RULE | {"types": ["KeyGen", "Sign"]}
    assert idle(RULE, SIGN, both).keys() == {2}
    assert idle(RULE, both) == {}
    assert idle(RULE | {"vaults": []}) == {0: "`vaults` is empty"}
    foreign = RULE | {"organisations": [OTHER]}
    assert idle(foreign, organisation=ORGANISATION).keys() == {0}
    assert idle(foreign) == idle(foreign, organisation=OTHER) == {}


@pytest.mark.parametrize(
    ("narrow", "wide"),
    [
        ({"schemes": ["ecdsa"]}, {}),
        ({"schemes": ["ecdsa"], "hash_algos": ["keccak256"]}, {"schemes": ["ecdsa"]}),
        ({"paths": ["m/0/1", "m/2"]}, {"paths": ["m/0", "m/2"]}),
        ({}, {"bare_digests": True}),
    ],
)
def test_a_narrow_signing_rule_after_a_wider_one_is_reported_as_unreachable(
    narrow: dict[str, Any], wide: dict[str, Any]
) -> None:
    assert idle(SIGN | narrow, SIGN | wide) == {}
    assert idle(SIGN | wide, SIGN | narrow).keys() == {1}


def test_rules_files_with_uppercase_ids_or_a_byte_order_mark_are_accepted(sample) -> None:
    capitals = sample("policy-vault-id-upper-case.toml")
    with_mark, request = sample("policy-utf8-bom.toml"), sample("request-good.json")
    asked = Intent.parse(canonical_bytes(json.loads(request.read_text())["intent"]))
    assert local_policy.load_policy(capitals, REMOTE).rules[0].applies_to(asked)
    assert local_policy.load_policy(with_mark, REMOTE).rules[0].delay == 3600


@pytest.mark.core
def test_a_huge_file_is_not_read(tmp_path: Path) -> None:
    path = tmp_path / "policy.toml"
    path.write_text("#" * (MAX_FILE_BYTES + 1))
    with pytest.raises(NodeError, match="larger than"):
        local_policy.load_policy(path, REMOTE)


def test_the_example_file_is_valid() -> None:
    example = Path(local_policy.__file__).parent.with_name("policy.example.toml")
    rules = local_policy.load_policy(example, REMOTE)
    # `join` writes it for people who have not read it yet.
    assert {type: rule.action for rule in rules.rules for type in rule.types} == dict.fromkeys(
        REQUEST_TYPES, "ask"
    )
    assert [rule.delay for rule in rules.rules if "Recovery" in rule.types] == [24 * 3600]
    assert not rules.demo
    (sign,) = (rule for rule in rules.rules if "Sign" in rule.types)
    for kinds in ADDRESS_TYPES.values():
        for name, kind in kinds.items():
            assert sign.allows(batch((*kind.path, 0, 1))), name
    # What is paid in can be paid out, and taproot's tweak is no caller's.
    root = EXPECTED[0].extended()
    psbt = payment(root, [Coin(9, "p2tr")], [(9, PAYEE)]).serialize()
    taproot = complete_new_batch(SignBatch("bip340", "", (), (SignPayload("psbt", psbt),)), root)
    assert taproot.items[0].tweaks
    assert sign.allows(taproot)
    assert not sign.allows(replace(taproot, payloads=()))


def test_a_changed_file_is_read_again_and_refused_requests_are_judged_again(world: World) -> None:
    path = world.state("a") / "policy.toml"
    path.unlink()
    assert verdict(world) == ("refused", "no_rule")
    path.write_text(ASK_POLICY)
    world.sync("a")
    record = world.store("a").requests.all()[0]
    assert (record.verdict, record.code) == ("ask", "")
    # What waits for its operator goes on waiting, also while another one is refused.
    world.nodes["a"].decisions.refuse("ab" * 32, RefusalError("not_approved_here", "never shown"))
    path.write_text(DEMO_POLICY)
    world.sync("a")
    assert world.store("a").requests.own_decision(record.digest, world.node_id("a")) is None


# R17


def test_r17_a_request_cannot_be_approved_until_the_rules_delay_has_passed(world: World) -> None:
    path = world.state("a") / "policy.toml"
    path.write_text(DEMO_POLICY + "delay = 3600\n")
    assert verdict(world) == ("refused", "delayed")
    node = world.nodes["a"]
    record = node.store.requests.all()[0]
    assert "cannot approve the request before 20" in record.message
    with pytest.raises(NodeError) as caught:
        node.approve(record)
    assert caught.value.code == "delayed"
    world.sync("a")
    said = node.store.log_entries()
    world.sync("a")
    assert node.store.requests.own_decision(record.digest, node.identity.node_id) is None
    assert node.store.log_entries() == said

    # An hour later.
    node.store.database.execute("UPDATE requests SET received_at = received_at - 3600000")
    world.sync("a")
    assert node.store.requests.own_decision(record.digest, node.identity.node_id) is not None


def test_r17_the_delay_counts_from_when_the_node_first_received_the_request(world: World) -> None:
    path = world.state("a") / "policy.toml"
    path.write_text(ASK_POLICY + "delay = 3600\n")
    assert verdict(world) == ("refused", "delayed")
    first = world.store("a").requests.all()[0]
    path.write_text(ASK_POLICY + "delay = 7200\n")
    world.sync("a")
    again = world.store("a").requests.all()[0]
    assert (again.received_at, again.code) == (first.received_at, "delayed")
    assert again.message != first.message
    path.write_text(ASK_POLICY)
    world.sync("a")
    assert world.store("a").requests.all()[0].verdict == "ask"


@pytest.mark.core
def test_r17_the_delay_does_not_run_while_the_request_is_hidden_from_the_holder(world: World) -> None:
    """The coordinator asks the node to start a request that it keeps from the operator until the delay has
    passed."""
    path = world.state("a") / "policy.toml"
    path.write_text(ASK_POLICY + "delay = 3600\n")
    request = world.open_request()

    def start_only(node_id: str, answer: dict[str, Any]) -> None:
        start = {"session_id": "cd" * 32, "attempt": 1, "dealers": []}
        answer["starts"] = [{**start, "documents": world.mailbox.documents(request)}]
        answer["requests"] = []

    world.mailbox.tamper = start_only
    world.sync("a")
    store = world.store("a")
    assert [record.manifest for record in store.requests.all()] == [""]
    store.database.execute("UPDATE requests SET received_at = received_at - 3600000")
    world.pin("a", world.card("b"), "another name")  # what was refused is judged again, if it can be read
    world.mailbox.tamper = lambda node_id, answer: answer.update(
        requests=[{"documents": world.mailbox.documents(request)}]
    )
    for _ in range(3):  # seen, refused, and looked at again
        world.sync("a")
        assert [(each.digest, each.code) for each in store.requests.all()] == [(request.digest, "delayed")]
