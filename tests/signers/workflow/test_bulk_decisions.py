"""Tests that one decision covers only the requests whose common effect the node has shown (R41)."""

import re

import pytest

from signers.workflow.node import SignerNode
from signers.workflow.requests import bulk_decisions
from signers.workflow.requests.bulk_decisions import approve_listed, list_bulks, reject_listed
from signers.workflow.requests.request_description import describe_bulk
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.many_vaults import create_vaults, list_approved, open_key_gen, vault_id
from tests.signers.world import ASK_POLICY, World
from wire.intents.intent import IntentRequester
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.node_api.node_api_limits import MAX_PRESENTED_REQUESTS
from wire.votes.approval import REJECT


def digests(requests) -> list[str]:
    return [each.digest for each in requests]


def listed(world: World, name: str = "a") -> list[list[str]]:
    world.sync(name)
    return [sorted(each.request_digests) for each in list_bulks(world.nodes[name])]


@pytest.fixture
def connected(world: World, monkeypatch: pytest.MonkeyPatch) -> World:
    """Return nodes whose commands reach the coordinator, which presents one page of requests at a time."""
    transport = world.nodes["a"].transport
    monkeypatch.setattr(SignerNode, "transport", transport)
    world.mailbox.tamper = lambda _, x: x.update(requests=x["requests"][:MAX_PRESENTED_REQUESTS])
    return world


@pytest.mark.parametrize(
    "difference",
    [
        {"names": "abd"},
        {"names": "abcd"},
        {"threshold": 3},
        {"rules": {"erase_grace": 1}},
        {"rules": {"requester_votes": True}},
        {"requester": IntentRequester("robot", "robot-2", "ab" * 32)},
        {"overlap_accepted": False},
    ],
    ids=str,
)
def test_a_hidden_difference_and_a_later_request_are_not_approved(make_world, difference):
    world = make_world(*"abcd")
    equal = [open_key_gen(world, number) for number in range(10)]
    hidden = open_key_gen(world, 99, **difference)
    equal += [open_key_gen(world, number) for number in range(10, 20)]
    world.sync("a")
    assert world.store("a").requests.get(hidden.digest).verdict == "ask"
    [shown] = list_bulks(node := world.nodes["a"])
    open_key_gen(world, 20)
    world.sync("a")
    assert approve_listed(node, shown.effect, shown.request_digests) == {}
    assert list_approved(world) == set(digests(equal))
    assert approve_listed(node, shown.effect, [hidden.digest])[hidden.digest].code == "effect_changed"
    assert list_approved(world) == set(digests(equal))


def test_a_field_of_a_later_release_separates_requests(world, monkeypatch):
    requests = [open_key_gen(world, number) for number in range(3)]
    assert listed(world) == [sorted(digests(requests))]
    load = bulk_decisions.request_status.load_shown_request

    def load_with_new_field(store, record, **options):
        shown = load(store, record, **options)
        vars(shown.documents.context)["new_field"] = record.vault_id == vault_id(2)
        return shown

    monkeypatch.setattr(bulk_decisions.request_status, "load_shown_request", load_with_new_field)
    assert listed(world) == [sorted(digests(requests[:2]))]


def test_another_rule_separates_requests(world):
    own_rule = ASK_POLICY.replace('"*"', f'"{vault_id(2)}"').replace('"ask"', '"node"')
    (world.state("a") / "policy.toml").write_text(own_rule + ASK_POLICY.replace("version = 7", ""))
    requests = [open_key_gen(world, number) for number in range(3)]
    assert listed(world) == [sorted(digests(requests[:2]))]


def test_equal_requests_in_one_vault_stand_apart(world):
    requests = [open_key_gen(world, number) for number in (0, 1, 2, 2)]
    assert listed(world) == [sorted(digests(requests[:2]))]


def test_changes_of_existing_vaults_are_grouped_whatever_their_epochs_and_names(make_world):
    world = make_world(*"abcd")
    vaults = create_vaults(world, 3)
    world.run(vaults[0].refresh(vaults[0].main))
    world.store("a").vault_names.set(vaults[1].id, "Treasury")
    changes = [
        [each.refresh(each.main) for each in vaults],
        [each.reshare("abd", group_id=each.main) for each in vaults],
        [each.new_group("cd") for each in vaults],
        [each.change_policy(erase_grace=5000) for each in vaults],
    ]
    assert sorted(listed(world)) == sorted(sorted(digests(each)) for each in changes)
    for each in list_bulks(world.nodes["a"]):
        text = describe_bulk(each.shown)
        assert "each listed vault" in " ".join(text.split())
        assert not re.search(r"Treasury|main-|epoch|[0-9a-f]{64}|0000000", text)
    for name in "abc":
        world.sync(name)
        [refresh] = [x for x in list_bulks(world.nodes[name]) if x.shown.intent.type == "Refresh"]
        assert approve_listed(world.nodes[name], refresh.effect, refresh.request_digests) == {}
    for request in changes[0]:
        world.finish(request)
    assert {request.state for request in changes[0]} == {SUCCEEDED}
    late = reject_listed(world.nodes["a"], digests(changes[0]), "no")
    assert [error.code for error in late.values()] == ["too_late"] * 3


def test_a_warning_sets_a_request_apart_even_after_the_display(world):
    vaults = create_vaults(world, 3)
    requests = [each.change_policy(erase_grace=5000) for each in vaults]
    world.sync("a")
    [shown] = list_bulks(node := world.nodes["a"])
    world.approve(vaults[0].change_policy(erase_grace=9000), "a")
    before = list_approved(world)
    assert listed(world) == [sorted(digests(requests[1:]))]
    errors = approve_listed(node, shown.effect, shown.request_digests)
    assert {digest: error.code for digest, error in errors.items()} == {requests[0].digest: "effect_changed"}
    assert list_approved(world) - before == set(digests(requests[1:]))


def test_payments_are_never_grouped(world):
    batch = SignBatch("ed25519", "none", (BatchItem(b"Invoice 17"),))
    requests = [each.sign(batch, each.main) for each in create_vaults(world, 2)]
    assert listed(world) == []
    assert bulk_decisions.list_candidates(world.store("a")) == []
    errors = approve_listed(world.nodes["a"], "", digests(requests))
    assert [error.code for error in errors.values()] == ["not_grouped"] * 2
    assert set(bulk_decisions.NEVER_GROUPED) == {"Sign", "Import", "Export", "Erase"}


def test_a_refused_or_unknown_request_does_not_stop_the_others(world):
    requests = [open_key_gen(world, number) for number in range(3)]
    world.sync("a")
    [shown] = list_bulks(node := world.nodes["a"])
    node.decisions.reject(requests[0].digest, "no")
    errors = approve_listed(node, shown.effect, ["00" * 32, *digests(requests)])
    assert [error.code for error in errors.values()] == ["unknown_request", "rejected"]
    assert list_approved(world) == set(digests(requests[1:]))


def test_the_command_asks_once_for_200_vaults(connected):
    requests = [open_key_gen(connected, number) for number in range(200)]
    apart = open_key_gen(connected, 200, threshold=3)
    connected.store("a").vault_names.set(vault_id(7), "Treasury")
    result = connected.command("a", "bulk", "approve", input="y\n")
    assert result.exit_code == 0, result.output
    assert result.output.count("KeyGen: Generate a new root key") == 1
    assert f'{vault_id(7)} "Treasury"' in result.output
    assert "Vault 7" not in result.output
    assert f"Request {apart.intent.request_id} in vault with the id" in result.output
    assert "You have approved 200 of 200 requests." in result.output
    assert [each for each in connected.mailbox.requests if each.approved] == requests


def test_a_script_decides_only_on_the_list_that_was_read(connected):
    def read_digest() -> str:
        return re.search(r"^bulk digest  (\w{64})$", connected.command("a", "bulk", "list").output, re.M)[1]

    requests = [open_key_gen(connected, number) for number in range(2)]
    assert connected.command("a", "bulk", "approve", input="n\n").exit_code == 0
    digest = read_digest()
    requests.append(open_key_gen(connected, 2))
    for stale in (digest, read_digest()[:32], ""):
        result = connected.command("a", "bulk", "approve", stale)
        assert (result.exit_code, "unknown_bulk" in result.output) == (1, True)
    assert list_approved(connected) == set()
    assert connected.command("a", "bulk", "approve", read_digest()).exit_code == 0
    assert list_approved(connected) == set(digests(requests))
    others = [open_key_gen(connected, number) for number in (3, 4)]
    assert connected.command("a", "bulk", "reject", read_digest(), "--reason", "no").exit_code == 0
    assert [x.decision for each in others for x in each.decisions.values()] == [REJECT] * 2


def test_the_command_reports_each_failure(connected, monkeypatch):
    requests = [open_key_gen(connected, number) for number in range(3)]

    def confirm(question: str) -> bool:
        connected.nodes["a"].decisions.reject(requests[1].digest, "no")
        return True

    monkeypatch.setattr("click.confirm", confirm)
    result = connected.command("a", "bulk", "approve")
    assert result.exit_code == 1
    assert f"error: rejected: request {requests[1].intent.request_id}" in result.output
    assert "You have approved 2 of 3 requests." in result.output


def test_a_request_that_the_holder_has_approved_is_not_listed_again(world):
    requests = [open_key_gen(world, number) for number in range(3)]
    world.approve(requests[0], "a")
    assert listed(world) == [sorted(digests(requests[1:]))]
