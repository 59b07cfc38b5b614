"""Tests of resharing among real nodes: new groups, refresh, membership changes and recovery of lost
holders.
"""

from itertools import combinations

import pytest

from mpc.curves import curve_named
from mpc.dealing_messages import ROUND_PREPARED, parse_prepared
from mpc.polynomial import lagrange_coefficient
from signers.store.tables.held_keys import open_share
from signers.store.tables.share_set_rules import ERASED, FINAL
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.world import GROUP, VAULT, World
from wire.ceremonies.share_set_statement import ERASED as SAID_ERASED


def secret_shares(world: World, name: str, group_id: str, epoch: int, curve: str) -> tuple[int, bytes]:
    """Index and secret share, from the node's own store."""
    node = world.nodes[name]
    record = next(
        each for each in node.store.shares.of_group(group_id) if (each.epoch, each.state) == (epoch, FINAL)
    )
    share = open_share(record, node.identity.node_id, node.data_key)
    return share.index, share.secret_share(curve)


def public_key_of(shares: dict[int, bytes]) -> str:
    """The public key, in hex, of what these shares interpolate to."""
    curve = curve_named("secp256k1")
    terms = [
        curve.scalar_multiply(share, lagrange_coefficient(curve, shares, index))
        for index, share in shares.items()
    ]
    return curve.base_multiply(curve.scalar_sum(terms)).encoded.hex()


@pytest.fixture
def world_with_newcomers(make_world: object) -> World:
    """Main of a, b, c; x, y and z hold nothing yet and know the anchor."""
    world: World = make_world("a", "b", "c", "x", "y", "z")  # type: ignore[operator]
    world.keygen(["a", "b", "c"])
    return world


def test_a_signing_group_gets_shares_of_the_same_key(world_with_newcomers: World) -> None:
    signing_id = world_with_newcomers.group_id(["x", "y"])
    request = world_with_newcomers.run(world_with_newcomers.ask.share_to(["x", "y"]))
    assert request.state == SUCCEEDED
    assert world_with_newcomers.epochs(signing_id) == {"x": 1, "y": 1}
    assert world_with_newcomers.epochs() == {"a": 1, "b": 1, "c": 1}
    assert world_with_newcomers.roots("x") == world_with_newcomers.roots("a")
    # Two of three Main holders dealt; whoever did keeps no set of the new group.
    assert request.ceremony.dealing.pure_dealers == 2
    (key,) = world_with_newcomers.nodes["x"].keys()
    assert (key.role, key.threshold, key.participants) == ("signing", 2, 2)


def test_a_refresh_replaces_every_share_and_erases_the_old_ones(world_with_newcomers: World) -> None:
    old = world_with_newcomers.store("a").shares.active()[0]
    request = world_with_newcomers.run(world_with_newcomers.ask.refresh())
    world_with_newcomers.save_shares()
    assert request.state == SUCCEEDED
    assert world_with_newcomers.epochs() == {"a": 2, "b": 2, "c": 2}
    for name in ("a", "b", "c"):
        states = [
            (each.epoch, each.state, bool(each.sealed))
            for each in world_with_newcomers.store(name).shares.all()
        ]
        assert states == [(1, ERASED, False), (2, FINAL, True)]
        assert len(world_with_newcomers.roots(name)) == 2
    world_with_newcomers.sync()
    said = {
        (each.node_id, each.state, each.session_id.hex()) for each in world_with_newcomers.mailbox.statements
    }
    assert said == {(world_with_newcomers.node_id(name), SAID_ERASED, old.session_id) for name in "abc"}


def test_shares_of_two_epochs_do_not_make_the_key(world_with_newcomers: World) -> None:
    """A stolen backup of one holder, and what another holds after a Refresh."""
    root = world_with_newcomers.nodes["a"].keys()[0].root_keys[0].public_key
    stolen = secret_shares(world_with_newcomers, "a", GROUP, 1, "secp256k1")
    world_with_newcomers.run(world_with_newcomers.ask.refresh())
    new = {name: secret_shares(world_with_newcomers, name, GROUP, 2, "secp256k1") for name in "abc"}
    for pair in combinations("abc", 2):
        assert public_key_of(dict(new[name] for name in pair)) == root
    for name in "bc":
        assert public_key_of(dict([stolen, new[name]])) != root


def test_a_recovery_puts_a_new_node_in_the_place_of_a_lost_one(world_with_newcomers: World) -> None:
    recovery_id = world_with_newcomers.group_id(["x", "y"], "recovery")
    world_with_newcomers.run(world_with_newcomers.ask.share_to(["x", "y"], role="recovery"))
    # Node b is lost for good.
    world_with_newcomers.names.remove("b")
    request = world_with_newcomers.run(world_with_newcomers.ask.recovery({"b": "z"}, recovery_id))
    assert request.state == SUCCEEDED
    assert world_with_newcomers.epochs() == {"a": 2, "c": 2, "z": 2}
    assert world_with_newcomers.roots("z") == world_with_newcomers.roots("a")
    world_with_newcomers.save_shares("a", "c", "z")
    # What b holds opens with one more old share only, and the two others are erased.
    assert {each.node_id for each in world_with_newcomers.mailbox.statements} == {
        world_with_newcomers.node_id("a"),
        world_with_newcomers.node_id("c"),
    }
    assert world_with_newcomers.node_id("b") in world_with_newcomers.store("a").anchors.revoked(VAULT)


def test_a_recovery_makes_another_main_group_when_main_is_lost(world_with_newcomers: World) -> None:
    recovery_id = world_with_newcomers.group_id(["x", "y"], "recovery")
    world_with_newcomers.run(world_with_newcomers.ask.share_to(["x", "y"], role="recovery"))
    for name in ("a", "b"):
        world_with_newcomers.names.remove(name)
    new_main = world_with_newcomers.group_id(["x", "z"], "main")
    request = world_with_newcomers.run(world_with_newcomers.ask.recovery_into(["x", "z"], recovery_id))
    assert request.state == SUCCEEDED
    assert world_with_newcomers.epochs(new_main) == {"x": 1, "z": 1}
    assert world_with_newcomers.nodes["x"].anchor(VAULT).main_group_id == new_main
    assert world_with_newcomers.roots("z") == world_with_newcomers.roots("x")


def test_a_change_of_members_and_threshold_keeps_the_key(world_with_newcomers: World) -> None:
    before = world_with_newcomers.roots("a")
    request = world_with_newcomers.run(world_with_newcomers.ask.reshare(["a", "c", "x", "y"], threshold=3))
    assert request.state == SUCCEEDED
    assert world_with_newcomers.epochs() == {"a": 2, "c": 2, "x": 2, "y": 2}
    assert world_with_newcomers.roots("y") == before


def test_a_sequence_of_all_reshare_types_keeps_the_root_keys(world_with_newcomers: World) -> None:
    before = world_with_newcomers.roots("a")
    recovery_id = world_with_newcomers.group_id(["x", "y"], "recovery")
    world_with_newcomers.run(world_with_newcomers.ask.share_to(["x", "y"], role="recovery"))
    world_with_newcomers.run(world_with_newcomers.ask.refresh())
    world_with_newcomers.announce()
    world_with_newcomers.run(world_with_newcomers.ask.recovery({"b": "z"}, recovery_id))
    world_with_newcomers.run(world_with_newcomers.ask.reshare(["a", "z"]))
    world_with_newcomers.run(world_with_newcomers.ask.refresh(recovery_id))
    signing_id = world_with_newcomers.group_id(["c", "y"])
    world_with_newcomers.run(world_with_newcomers.ask.share_to(["c", "y"]))
    world_with_newcomers.announce("b")
    assert world_with_newcomers.epochs() == {"a": 4, "z": 4}
    assert world_with_newcomers.epochs(recovery_id) == {"x": 2, "y": 2}
    assert world_with_newcomers.epochs(signing_id) == {"c": 1, "y": 1}
    for name in ("a", "z", "x", "y", "c"):
        assert world_with_newcomers.roots(name) == before


@pytest.mark.unproved
def test_dealers_send_no_share_proof_in_a_vault_without_proved_history(keyed):
    ceremony = keyed.run(keyed.ask.refresh()).ceremony
    bodies = ceremony.transcript()[ROUND_PREPARED]
    assert [parse_prepared(ceremony.dealing, *each).proof for each in bodies.items()] == [b""] * 3
