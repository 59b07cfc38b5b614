"""Tests of introductions: an unpinned node gets a share only if t holders have verified it themselves
(R5).
"""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from signers.checks.holders.introduced_nodes import find_vouched_nodes
from signers.checks.rules import local_policy
from signers.checks.rules.local_policy import parse_policy
from signers.errors import RefusalError
from signers.store.tables.undelivered import INTRODUCTION
from signers.workflow.requests.request_description import ShownRequest, describe_request
from tests.refusals import refusal_code
from tests.signers.cli.running import as_key_file, run, run_ok
from tests.signers.vault_history import SPARE, VAULT, Proposal, VaultHistory
from tests.wire.builders import card, intent, introduction, main_group
from wire.holders.holder_card import HolderCard
from wire.holders.introduction import SignedIntroduction
from wire.holders.manifest import Manifest
from wire.intents.intent import REQUEST_TYPES

# Three holders, two of whom can sign.
MAIN = main_group()
DIGEST = intent().digest()
NEW = card("mallory")
LETTING = parse_policy(
    {
        "version": 7,
        "introductions": ["*"],
        "rule": [{"types": list(REQUEST_TYPES), "vaults": ["*"], "action": "ask"}],
    },
    "https://example.com",
)


def make_introduction(
    by: str, of: HolderCard = NEW, digest: bytes = DIGEST, **changes: str
) -> SignedIntroduction:
    return introduction(by, of, digest, **changes)


def is_accepted(*words: SignedIntroduction, source: Manifest = MAIN, revoked: tuple[str, ...] = ()) -> bool:
    target = replace(MAIN, holders=(*MAIN.holders[:2], NEW))
    found = find_vouched_nodes(target, source, DIGEST, words, revoked)
    assert found >= {each.node_id for each in MAIN.holders[:2]}
    return NEW.node_id in found


def test_r5_a_node_introduced_by_t_holders_is_accepted() -> None:
    assert is_accepted(make_introduction("alice"), make_introduction("bob"))


@pytest.mark.parametrize(
    "other",
    [
        pytest.param([], id="fewer than t"),
        pytest.param([make_introduction("alice")], id="one holder twice"),
        pytest.param([make_introduction("dave")], id="of another group"),
        pytest.param([make_introduction("bob", key="dave")], id="forged"),
        pytest.param([make_introduction("bob", card("dave"))], id="of another node"),
        pytest.param([make_introduction("bob", kind="service")], id="that calls it the service's"),
        pytest.param(
            [make_introduction("bob", digest=intent(vault_id="another").digest())], id="for another vault"
        ),
        pytest.param(
            [make_introduction("bob", digest=intent(organisation_id="another").digest())],
            id="for another organisation",
        ),
        pytest.param(
            [make_introduction("bob", digest=intent(nonce=bytes(32)).digest())], id="for an earlier request"
        ),
    ],
)
def test_r5_a_node_with_fewer_than_t_valid_introductions_is_not_accepted(
    other: list[SignedIntroduction],
) -> None:
    assert not is_accepted(make_introduction("alice"), *other)


def test_r6_an_introduction_by_a_replaced_holder_does_not_count() -> None:
    assert not is_accepted(
        make_introduction("alice"), make_introduction("bob"), revoked=(card("bob").node_id,)
    )


def test_r1_an_introduction_by_a_service_signer_does_not_count() -> None:
    holders = (MAIN.holders[0], replace(MAIN.holders[1], kind="service"), MAIN.holders[2])
    source = replace(MAIN, holders=holders)
    target = replace(MAIN, holders=(*MAIN.holders[:2], NEW))
    found = find_vouched_nodes(
        target, source, DIGEST, [make_introduction("alice"), make_introduction("bob")], ()
    )
    # Nor does a service's node pass for a person's because it holds a share.
    assert found == {card("alice").node_id}


def remove_pins(vault: VaultHistory, name: str, *others: str) -> None:
    """Remove the pins, as if the operator had never made them."""
    for other in others:
        sql = "DELETE FROM pins WHERE node_id = ?"
        vault.members[name].store.database.execute(sql, (vault.id(other),))


def deliver_introductions(vault: VaultHistory, name: str, proposal: Proposal, *by: str) -> None:
    """Show the request to the nodes in `by`, and deliver their introductions to node `name`."""
    for each in by:
        vault.node(each).introduction_exchange.sign_introductions(vault.documents(proposal))
        for word in vault.members[each].store.introductions.for_request(proposal.intent.digest().hex()):
            vault.members[name].store.introductions.add(word)


@pytest.mark.core
def test_r5_a_node_accepts_introductions_in_place_of_pins_only_if_its_rules_allow_it(
    vault: VaultHistory,
) -> None:
    proposal = vault.share_to("cx", 2)
    remove_pins(vault, "c", "x")
    remove_pins(vault, "x", *"abc")
    judge: Callable[[str], object] = lambda name: vault.judge(name, proposal, LETTING)  # noqa: E731
    # Whoever joins has the anchor, which leads to those who hold the key.
    assert vault.judge("x", proposal, LETTING).voter
    assert refusal_code(RefusalError, lambda: vault.judge("x", proposal)) == "unpinned_node"
    deliver_introductions(vault, "c", proposal, "a")
    assert refusal_code(RefusalError, lambda: judge("c")) == "unpinned_node"
    deliver_introductions(vault, "c", proposal, "b")
    assert vault.judge("c", proposal, LETTING).voter
    by = "compared by a, b" if vault.id("a") < vault.id("b") else "compared by b, a"
    assert f"{vault.id('x')}  NOT PINNED  ({by})" in run_ok(vault.folder("c"), "pins")
    store = vault.members["c"].store
    pins = {each.node_id: each for each in store.pins.all()}
    words = store.introductions.for_request(proposal.intent.digest().hex())
    shown = describe_request(
        ShownRequest.from_documents(vault.documents(proposal), pins, vault.id("c"), introduced=words)
    )
    assert f"{vault.id('x')}  NOT PINNED, {by}" in shown
    assert refusal_code(RefusalError, lambda: vault.judge("c", proposal)) == "unpinned_node"
    # The next request needs words of its own.
    again = vault.share_to("cx", 2)
    assert refusal_code(RefusalError, lambda: vault.judge("c", again, LETTING)) == "unpinned_node"
    # What the operator has taken back nobody overrides, until it is pinned again.
    folder = as_key_file(
        SimpleNamespace(state=vault.folder, store=lambda name: vault.members[name].store), "c"
    )
    run_ok(folder, "unpin", vault.id("x"))
    assert refusal_code(RefusalError, lambda: judge("c")) == "unpinned_node"
    assert "not_pinned" in run(folder, "unpin", vault.id("x")).output
    vault.pin("c", "x")
    assert vault.judge("c", proposal).voter


def test_r5_a_node_introduces_only_the_nodes_that_it_has_pinned(vault: VaultHistory) -> None:
    proposal = vault.share_to("xy", 2)
    digest = proposal.intent.digest().hex()
    remove_pins(vault, "a", "y")
    for name in "abdx":
        assert vault.node(name).decisions.handle_presented(vault.documents(proposal), LETTING)
    said = {
        name: {each.node_id for each in vault.members[name].store.introductions.for_request(digest)}
        for name in "abdx"
    }
    # Whether the request is refused for the other one or not.
    assert (said["a"], said["b"]) == ({vault.id("x")}, {vault.id("x"), vault.id("y")})
    # Nobody asks for the word of who holds no share of the group that deals.
    assert said["d"] == said["x"] == set()
    # Nor is a replaced node brought back.
    vault.members["c"].store.anchors.revoke(VAULT, vault.id("x"))
    vault.node("c").introduction_exchange.sign_introductions(vault.documents(proposal))
    assert [each.node_id for each in vault.members["c"].store.introductions.for_request(digest)] == [
        vault.id("y")
    ]


@pytest.mark.parametrize(("kind", "count"), [("api", 1), ("service", 0)])
def test_r1_a_service_signer_introduces_nobody(vault: VaultHistory, monkeypatch, kind, count) -> None:
    proposal, node = vault.reshare("abx", 2), vault.node("a")
    node.decisions.handle_presented(vault.documents(proposal), LETTING)
    node.store.database.execute("DELETE FROM introductions")
    own = replace(node.store.card(), kind=kind)
    monkeypatch.setattr(node.store, "card", lambda: own)
    node.introduction_exchange.sign_introductions(vault.documents(proposal))
    assert len(node.store.unsent.of_kind(INTRODUCTION)) == count


def test_a_request_that_makes_no_shares_introduces_nobody(vault: VaultHistory) -> None:
    proposal, node = vault.change_role(SPARE), vault.node("a")
    assert {*proposal.manifest.node_ids} - {*vault.ids("abc")}
    node.introduction_exchange.sign_introductions(vault.documents(proposal))
    assert not node.store.introductions.for_request(proposal.intent.digest().hex())


@pytest.mark.parametrize("is_known", [True, False])
def test_a_node_stores_an_introduction_only_if_it_knows_the_set_that_deals(vault: VaultHistory, is_known):
    proposal, node = vault.reshare("abx", 2), vault.node("a")
    remove_pins(vault, "a", "x")
    node.decisions.handle_presented(vault.documents(proposal), LETTING)
    deliver_introductions(vault, "b", proposal, "b")
    (word,) = vault.members["b"].store.introductions.for_request(proposal.intent.digest().hex())
    if not is_known:
        node.store.database.execute("DELETE FROM certificates")
    assert node.introduction_exchange._receive(word) == is_known


def test_an_introduction_for_a_request_without_dealers_is_dropped(vault: VaultHistory, monkeypatch):
    node, first_key = vault.node("a"), intent()
    record = SimpleNamespace(
        intent=first_key.encode().decode(), manifest=MAIN.encode().decode(), source_manifest=""
    )
    monkeypatch.setattr(node.store.requests, "get", lambda digest: record)
    assert first_key.source is None
    assert not node.introduction_exchange._receive(introduction("alice", NEW, first_key.digest()))


def test_r6_an_introduction_by_the_node_being_replaced_does_not_count(vault: VaultHistory) -> None:
    kept = vault.reshare("abx", 2)
    lost = kept.but(replaces=vault.replaced({"c": "x"}))
    remove_pins(vault, "b", "x")
    for proposal in (kept, lost):
        deliver_introductions(vault, "b", proposal, *"ac")
    assert vault.judge("b", kept, LETTING).voter
    assert refusal_code(RefusalError, lambda: vault.judge("b", lost, LETTING)) == "unpinned_node"


@pytest.mark.core
def test_uncommenting_the_line_in_the_example_rules_enables_introductions(tmp_path: Path) -> None:
    run_ok(tmp_path / "n", "init")
    rules = Path(local_policy.__file__).parent.with_name("policy.example.toml").read_text()
    (tmp_path / "n" / "policy.toml").write_text(rules)
    assert "may introduce" not in run_ok(tmp_path / "n", "policy")
    (tmp_path / "n" / "policy.toml").write_text(rules.replace("# introductions", "introductions"))
    assert "may introduce nodes that you have not pinned: *" in run_ok(tmp_path / "n", "policy")
