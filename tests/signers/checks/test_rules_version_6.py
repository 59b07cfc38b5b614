"""Every version of policy.toml refuses risky rosters, and bounds Refreshes (R11, R38)."""

import pytest

from product import ROOT
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import write_policies
from tests.signers.node_records import code_after_sync, stored_record
from tests.signers.proved_vaults import SIGNING, SPARE, announce, ids, world
from tests.signers.world import ASK_POLICY, DAY, now_ms
from wire.intents.intent import HistoryLink

__all__ = ["world"]

pytestmark = [pytest.mark.paired, pytest.mark.security]

EXAMPLE = (ROOT / "signers/checks/policy.example.toml").read_text("utf-8")
ROTATION = '[[rule]]\ntypes = ["Refresh"]\nvaults = ["*"]\naction = "auto"\n'


def asking(version):
    return ASK_POLICY.replace("version = 7", f"version = {version}")


def outcome(world, request, name="a"):
    return code_after_sync(world, request, name) or stored_record(world, request, name).verdict


def outcomes_in_5_and_7(world, request, name="a"):
    found = []
    for version in (5, 7):
        write_policies(world, asking(version), name)
        found.append(outcome(world, request(), name))
    return found


def repair(world, names):
    return world.ask.refresh(history=HistoryLink(world.mailbox.tip, repairs=tuple(sorted(ids(world, names)))))


def test_r38_repaired_nodes_must_not_reach_the_threshold(world):
    assert outcomes_in_5_and_7(world, lambda: repair(world, "d")) == ["ask", "ask"]
    assert outcomes_in_5_and_7(world, lambda: repair(world, "cd")) == ["returning_nodes"] * 2
    write_policies(world, f"demo = true{asking(7)}")
    assert outcome(world, repair(world, "cd")) == "ask"


def test_r38_a_service_signer_counts_once_beside_the_returning_nodes(make_world):
    world = make_world(*"abc", kinds={"c": "service"})
    world.keygen(history=HistoryLink())
    write_policies(world, EXAMPLE)
    assert outcome(world, repair(world, "c")) == "ask"
    assert outcome(world, request := repair(world, "b")) == "returning_nodes"
    assert "Pair a new node" in stored_record(world, request).message


def test_r38_former_holders_must_not_reach_the_threshold(world):
    world.run(world.ask.erase(SIGNING))
    announce(world, "a")
    assert outcomes_in_5_and_7(world, lambda: world.ask.share_to("sx")) == ["ask", "ask"]
    assert outcomes_in_5_and_7(world, lambda: world.ask.share_to("stx")) == ["returning_nodes"] * 2


@pytest.mark.parametrize(
    ("names", "expected"),
    [("xy", "ask"), ("dx", "ask"), ("dfg", "ask"), ("cdx", "returning_nodes"), ("ds", "returning_nodes")],
)
def test_r38_a_recovery_into_a_new_group_counts_the_holders_of_other_groups(world, names, expected):
    found = outcomes_in_5_and_7(world, lambda: world.ask.recovery_into(names, SPARE), "f")
    assert found == [expected] * 2


def test_a_recovery_keeps_any_number_of_holders_who_prove_their_shares(world):
    write_policies(world, asking(7))
    assert world.run(world.ask.recovery({"c": "x"}, SPARE)).state == SUCCEEDED


@pytest.mark.parametrize(
    ("version", "entry", "count"), [(7, "", 2), (7, "refreshes_per_day = 3", 3), (5, "", 2)]
)
def test_r11_concurrent_refreshes_share_the_rate(world, version, entry, count):
    write_policies(world, f"version = {version}\n{ROTATION}{entry}")
    requests = [world.ask.refresh() for _ in range(4)]
    assert [outcome(world, each) for each in requests] == ["auto"] * count + ["ask"] * (4 - count)


def test_r11_a_flood_of_refreshes_waits_for_people_until_the_next_day(make_world, monkeypatch):
    world = make_world(*"ab")
    world.keygen(history=HistoryLink())
    write_policies(world, f"version = 7\n{ROTATION}")
    for _ in range(2):
        world.finish(request := world.ask.refresh())
        assert request.state == SUCCEEDED
    world.restart("a")
    assert outcome(world, third := world.ask.refresh()) == "ask"
    assert world.run(third).state == SUCCEEDED
    later = now_ms() + DAY + 1000
    monkeypatch.setattr("time.time_ns", lambda: later * 10**6)
    monkeypatch.setattr("time.time", lambda: later / 1000)
    assert outcome(world, world.ask.refresh()) == "auto"
