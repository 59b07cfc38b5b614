"""Tests of the node's commands for a key's history and later changes (R3, R6, R13, R17, R30)."""

import json
from pathlib import Path
from typing import Any

import pytest

from signers.store.tables.shares import Quarantine
from tests.signers.cli.running import as_key_file, run, run_ok
from tests.signers.fake_coordinator import Request
from tests.signers.http_server import serve_mailbox
from tests.signers.world import VAULT, World, now_ms
from wire.trust_anchor import TrustAnchor


@pytest.fixture
def world_with_outsider(make_world: Any) -> World:
    """a, b, c hold the Main group; d knows nothing of it."""
    world: World = make_world("a", "b", "c", "d")
    request = world.open_request(manifest=world.manifest(["a", "b", "c"]))
    world.run(request)
    return world


# anchors


def test_r6_a_joining_node_can_pin_the_anchor_that_a_holder_exports(
    world_with_outsider: World, tmp_path: Path
) -> None:
    holder, joining = as_key_file(world_with_outsider, "a"), as_key_file(world_with_outsider, "d")
    exported = run(holder, "anchor", "export", VAULT)
    assert exported.exit_code == 0
    code = exported.stderr.split("fingerprint")[-1].strip().splitlines()[0]
    file = tmp_path / "vault.anchor"
    file.write_text(exported.stdout)
    pinned = run_ok(joining, "anchor", "pin", str(file), "--checked-how", "by telephone")
    assert code in pinned
    listed = run_ok(joining, "anchor", "list")
    for root in world_with_outsider.nodes["a"].keys()[0].root_keys:
        assert root.public_key in listed
        assert root.chain_code in listed
    assert "by telephone" in listed
    assert code in run_ok(holder, "anchor", "list")
    again = run(joining, "anchor", "pin", str(file), "--checked-how", "x")
    assert "anchor_known" in again.output


def test_r6_anchor_commands_refuse_a_malformed_or_missing_anchor(
    world_with_outsider: World, tmp_path: Path
) -> None:
    joining = as_key_file(world_with_outsider, "d")
    file = tmp_path / "vault.anchor"
    for text in ("", "{}", '{"v": 1}'):
        file.write_text(text)
        assert "bad_anchor" in run(joining, "anchor", "pin", str(file), "--checked-how", "x").output
    missing = run(joining, "anchor", "pin", str(tmp_path / "none"), "--checked-how", "x")
    assert "unreadable" in missing.output
    assert "no_anchor" in run(joining, "anchor", "export", VAULT).output
    assert run_ok(joining, "anchor", "list") == ""


def test_r6_pinning_an_anchor_lets_a_refused_request_through(world_with_outsider: World) -> None:
    request = world_with_outsider.mailbox.add(world_with_outsider.ask.reshare(["a", "b", "d"]))
    world_with_outsider.sync("d")
    record = world_with_outsider.store("d").requests.get(request.digest)
    assert record is not None
    assert record.code == "no_anchor"
    anchor: TrustAnchor = world_with_outsider.nodes["a"].anchor(VAULT)
    world_with_outsider.nodes["d"].pin_anchor(anchor, checked_how="telephone", pinned_by="tester")
    world_with_outsider.sync("d")
    record = world_with_outsider.store("d").requests.get(request.digest)
    assert record is not None
    assert (record.verdict, record.code) == ("ask", "")


# withdrawals


def withdrawn(world: World, request: Request) -> str:
    folder = as_key_file(world, "a")
    with serve_mailbox(world, "a") as (url, _):
        world.store("a").set_setting("coordinator", url)
        return run_ok(folder, "withdraw", request.digest, "--reason", "second thoughts")


def test_withdraw_revokes_an_approval_before_the_ceremony_starts(world: World) -> None:
    request = world.open_request()
    world.approve(request, "a", "b")
    assert "withdrawn" in withdrawn(world, request)
    decision = request.decisions[world.node_id("a")]
    assert (decision.decision, decision.reason) == ("withdraw", "second thoughts")
    folder = world.state("a")
    assert "refused: withdrawn" in run_ok(folder, "requests")
    # For ever: neither approving again nor withdrawing again is possible.
    assert "withdrawn" in run(folder, "approve", request.digest, "--yes").output
    assert "nothing_to_withdraw" in run(folder, "withdraw", request.digest, "--reason", "x").output


def test_withdraw_fails_if_the_holder_has_not_approved(world: World) -> None:
    request = world.open_request()
    world.sync("a")
    result = run(as_key_file(world, "a"), "withdraw", request.digest, "--reason", "x")
    assert result.exit_code == 1
    assert "nothing_to_withdraw" in result.output
    assert not request.decisions


# share sets


def test_the_shares_command_lists_every_set_and_the_keys_command_only_the_active_one(
    world_with_outsider: World,
) -> None:
    world_with_outsider.run(world_with_outsider.mailbox.add(world_with_outsider.ask.refresh()))
    folder = as_key_file(world_with_outsider, "a")
    rows = json.loads(run_ok(folder, "shares", "--json"))
    assert [row["epoch"] for row in rows] == [1, 2]
    assert len({row["certificate_hash"] for row in rows}) == 2
    text = run_ok(folder, "shares")
    assert "epoch 1" in text
    assert rows[1]["certificate_hash"] in text
    # R3: one key a group, from the newest set.
    held = json.loads(run_ok(folder, "keys", "--json"))
    assert [(key["epoch"], key["certificate_hash"]) for key in held] == [(2, rows[1]["certificate_hash"])]


def test_r30_a_quarantine_is_shown_and_lifted_by_the_operator_alone(world_with_outsider: World) -> None:
    folder, shares = as_key_file(world_with_outsider, "a"), world_with_outsider.store("a").shares
    assert run_ok(folder, "quarantine", "list") == ""
    shares.set_quarantine(Quarantine(VAULT, "main", 2, "rolled_back", "ask for a Refresh", now_ms()))
    assert "rolled_back: ask for a Refresh" in run_ok(folder, "quarantine", "list")
    assert "Lifted the quarantine" in run_ok(folder, "quarantine", "lift", VAULT)
    assert shares.quarantine(VAULT) is None
    assert "not_quarantined" in run(folder, "quarantine", "lift", VAULT).output
    assert "quarantine_lifted" in run_ok(folder, "log")


def test_r30_a_quarantined_node_approves_nothing_by_rule(world_with_outsider: World) -> None:
    world_with_outsider.store("a").shares.set_quarantine(
        Quarantine(VAULT, "main", 2, "rolled_back", "ask for a Refresh", now_ms())
    )
    policy = world_with_outsider.state("a") / "policy.toml"
    policy.write_text('version = 7\n[[rule]]\ntypes = ["Refresh"]\nvaults = ["*"]\naction = "auto"\n')
    request = world_with_outsider.mailbox.add(world_with_outsider.ask.refresh())
    world_with_outsider.sync("a")
    record = world_with_outsider.store("a").requests.get(request.digest)
    assert record is not None
    assert record.verdict == "ask"
    assert not request.decisions
    # Its operator may let it receive a new share.
    world_with_outsider.nodes["a"].approve(record)


# notices


def test_r17_a_replaced_main_holder_sees_a_recovery_as_a_notice_and_cannot_approve_it(
    make_world: Any,
) -> None:
    world: World = make_world("a", "b", "c", "d", "e")
    world.keygen(["a", "b", "c"])
    recovery_id = world.group_id(["d", "e"], "recovery")
    world.run(world.mailbox.add(world.ask.share_to(["d", "e"], role="recovery")))
    request = world.mailbox.add(world.ask.recovery({"c": "d"}, recovery_id))
    world.sync("c")
    record = world.store("c").requests.get(request.digest)
    assert record is not None
    assert record.verdict == "notice"
    assert not request.refusals
    folder = as_key_file(world, "c")
    assert "for your information" in run_ok(folder, "requests")
    assert "recovery_notice" in run_ok(folder, "log")
    assert "no_vote" in run(folder, "approve", request.digest, "--yes").output
    shown = run_ok(folder, "show", request.digest)
    assert "A replaced node can never rejoin" in shown
    assert world.node_id("c") in shown
