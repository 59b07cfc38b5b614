"""Decisions and pairing calls that cover many vaults (R41, R37).

The judge knows which requests the coordinator has made equal, and which vaults the real holders have created.
"""

from contextlib import closing, suppress
from dataclasses import astuple

from hypothesis import strategies as st

from signers.errors import NodeError
from signers.workflow.holders.pairing import PairingRun
from signers.workflow.requests import bulk_decisions
from tests.signers.hostile.scene import Scene
from tests.signers.hostile.steps.choices import one_of, step
from tests.signers.many_vaults import list_approved, open_key_gen, vault_id
from tests.signers.pairing_relay import PairingRelay, entry_of
from tests.signers.world import World
from wire.holders.pairing import ListedVault, PairingProposal

DIFFERENCES = {
    "roster": {"names": "abd"},
    "policy": {"rules": {"requester_votes": True}},
    "threshold": {"threshold": 3},
    "same vault": {},
}


@step(difference=one_of(*DIFFERENCES), position=st.integers(0, 20))
def hide_among_equals(scene: Scene, difference: str, position: int):
    """Hide one request among 20 equal ones, and add another after the display. The holder expects the 20."""
    with closing(World(scene.world.folder / f"bulk-{scene.now}", "abcd")) as world:
        equal = [open_key_gen(world, number) for number in range(position)]
        hidden = open_key_gen(world, 0 if difference == "same vault" else 99, **DIFFERENCES[difference])
        equal += [open_key_gen(world, number) for number in range(position, 20)]
        world.sync("a")
        shown = max(bulk_decisions.list_bulks(node := world.nodes["a"]), key=lambda each: len(each.records))
        late = open_key_gen(world, 20)
        world.sync("a")
        bulk_decisions.approve_listed(node, shown.effect, shown.request_digests)
        approved = list_approved(world)
        if approved & {hidden.digest, late.digest}:
            scene.model.violated(
                "unseen_request", f"node a approved a request that it did not show: {difference}"
            )
        if not approved >= {each.digest for each in equal[1:]}:
            scene.model.violated("cannot_approve", "equal requests were not approved together")
        scene.counts["bulk approvals"] += 1


@step(is_forged=st.booleans(), shown_to=one_of("n", "an"))
def pair_for_two_vaults(scene: Scene, is_forged: bool, shown_to: str):
    """Let a vouch to the newcomer n. The forged list ends with a vault of the coordinator's nodes x and y."""
    with closing(World(scene.world.folder / f"call-{scene.now}", "abnxy")) as world:
        vaults = []
        for number, names in enumerate(("ab", "ab", "xy")):
            world.run(open_key_gen(world, number, names))
            key = world.nodes[names[0]].anchor(vault_id(number)).vault_fingerprint_hash()
            vaults.append(ListedVault(vault_id(number), f"Unit {number}", key))
        world.mailbox.pairing, runs = PairingRelay(), {}
        entries = tuple(entry_of(name, world.card(name)) for name in "an")
        for name in "an":
            first, *more = vaults if is_forged and name in shown_to else vaults[:2]
            proposal = PairingProposal(*astuple(first), "main", 2, entries, tuple(more))
            world.mailbox.pairing.shown[world.node_id(name)] = proposal
            runs[name] = PairingRun(world.nodes[name], proposal)
        for run in [*runs.values()] * 3:
            run.advance()
        with suppress(NodeError):
            runs["n"].confirm([1] * (runs["a"].code == runs["n"].code), int(runs["a"].vouches), "", "n")
        pinned = {*world.store("n").anchors.vault_ids()}
        if vault_id(2) in pinned:
            scene.model.violated("false_anchor", "node n has pinned a vault for which nobody can vouch")
        if not is_forged and len(pinned) != 2:
            scene.model.violated("cannot_pair", "an honest pairing for two vaults failed")
