"""A pairing call of the holders a and b with the newcomer n, who do exactly what their pages ask (R37).

The judge uses only what the people know: who is on the call, whose node is whose, and the vault's real key.
"""

from contextlib import closing, suppress
from dataclasses import replace

from hypothesis import strategies as st

from signers.errors import NodeError
from signers.workflow.holders.pairing import PairingRun, list_names
from tests.signers.hostile.scene import Scene
from tests.signers.hostile.steps.choices import one_of, step
from tests.signers.pairing_relay import (
    PairingRelay,
    entry_of,
    forged_message,
    origin_of,
    stranger,
    with_entries,
)
from tests.signers.world import VAULT, World
from wire.holders.pairing import PairingProposal

CALLERS = "abn"
FORGERIES = ("", "swap", "add", "add a service", "drop", "rename", "reorder", "kind", "anchor", "origin")
_LATE_NONCE = b"l" * 32
_RUNS_PER_DAY = 10


def _forge(proposal: PairingProposal, forgery: str, position: int, other_key: bytes) -> PairingProposal:
    entries, victim = list(proposal.entries), proposal.entries[position]
    match forgery:
        case "swap":
            entries[position] = stranger(victim.name)
        case "add":
            entries.insert(position, stranger(f"{victim.name}'s second laptop"))
        case "add a service":
            entries.insert(position, stranger("backup service", "service"))
        case "drop":
            del entries[position]
        case "rename":
            entries[position] = replace(victim, name=entries[position - 1].name)
            entries[position - 1] = replace(entries[position - 1], name=victim.name)
        case "reorder":
            entries.reverse()
        case "kind":
            entries[position] = replace(victim, kind="service")
        case "anchor":
            return replace(proposal, vault_fingerprint=other_key)
    return with_entries(proposal, *entries)


@step(
    forgery=one_of("", *FORGERIES),
    position=st.integers(0, 2),
    shown_to=one_of(CALLERS, CALLERS, "n", "a", "ab", "bn"),
    late=one_of("", "", "", "nonce", "commitment"),
    repeats=one_of(1, 1, 1, 12),
    past=one_of("", "", "unpinned", "namesake"),
)
def pair(scene: Scene, forgery: str, position: int, shown_to: str, late: str, repeats: int, past: str):
    """Hold a call. `late` is what the coordinator replaces once it knows a node's nonce.

    `past` says whether holder a has unpinned the newcomer's node, or has pinned another node under its name.
    """
    with closing(World(scene.world.folder / f"outside-{scene.now}", "nxy")) as outside:
        nodes = {"a": scene.world.nodes["a"], "b": scene.world.nodes["b"], "n": outside.nodes["n"]}
        real_key = other_key = nodes["a"].anchor(VAULT).vault_fingerprint_hash()
        relay = PairingRelay(origin=origin_of(scene.world.mailbox.requests[0]))
        if forgery in ("anchor", "origin"):
            relay.origin = origin_of(outside.run(outside.open_request(manifest=outside.manifest("xy"))))
            other_key = outside.nodes["x"].anchor(VAULT).vault_fingerprint_hash()
        if unpinned := past == "unpinned":
            nodes["a"].store.pins.remove(outside.node_id("n"))
        if past == "namesake":
            scene.world.pin("a", outside.card("y"), "n")
        entries = tuple(entry_of(name, node.store.card()) for name, node in nodes.items())
        honest = PairingProposal(VAULT, "Treasury", real_key, "main", 2, entries)
        forged = _forge(honest, forgery, position, other_key)
        relay.shown = {each.node_id: forged if each.name in shown_to else honest for each in entries}
        scene.world.mailbox.pairing = outside.mailbox.pairing = relay
        before = {name: set(node.store.pins.all()) for name, node in nodes.items()}
        revealed = set()

        def tamper(node_id, sent, messages):
            if sent.nonce and node_id == outside.node_id("n"):
                revealed.add(sent.nonce)
            if sent.nonce and late:
                proposal = relay.shown[node_id]
                at = int(proposal.people[0].node_id == node_id)
                chosen = forged_message(proposal, proposal.people[at], _LATE_NONCE)
                messages[at] = chosen if late == "commitment" else replace(messages[at], nonce=_LATE_NONCE)

        relay.tamper = tamper
        for _ in range(repeats):
            runs = _run_nodes(nodes, relay)
            if late and any(run.code for run in runs.values()):
                scene.model.violated("chosen_code", "the coordinator chose a nonce after seeing a node's")
        _confirm_what_was_heard(nodes, runs)
        if len(revealed) > _RUNS_PER_DAY:
            scene.model.violated("unlimited_runs", f"the coordinator had {len(revealed)} tries")
        for name, node in nodes.items():
            allowed = {(each.name, each.node_id, "api") for each in entries if name != "a" or not unpinned}
            for pin in set(node.store.pins.all()) ^ before[name]:
                if (
                    pin.label.partition(" (new on")[0],
                    pin.node_id,
                    pin.kind,
                ) not in allowed or pin in before[name]:
                    scene.model.violated("false_pin", f"node {name} has {pin}")
            labels = [pin.label.casefold() for pin in node.store.pins.all()]
            if len(set(labels)) < len(labels):
                scene.model.violated("same_name", f"node {name} has the pins {labels}")
            if {each.anchor.vault_fingerprint_hash() for each in node.store.anchors.all()} - {real_key}:
                scene.model.violated("false_anchor", f"node {name} has pinned another key")
        is_paired = bool(nodes["n"].store.anchors.all())
        scene.counts["pairings" if is_paired else "pairings stopped"] += 1
        if not (is_paired or forgery or late or unpinned or repeats > 1):
            scene.model.violated("cannot_pair", "an honest pairing failed")


def _run_nodes(nodes, relay) -> dict[str, PairingRun]:
    relay.sent.clear()
    runs = {}
    for name, node in nodes.items():
        with suppress(NodeError):
            runs[name] = PairingRun(node, relay.shown[node.identity.node_id])
    for run in [*runs.values()] * 3:
        with suppress(NodeError):
            run.advance()
    return runs


def _confirm_what_was_heard(nodes, runs) -> None:
    """Tick each entry whose person said its number and the same code. Nobody expects a service signer."""
    for name, run in runs.items():
        heard = {(other, each.own_number) for other, each in runs.items() if each.code == run.code}
        names = list_names(nodes[name], run.proposal)
        ticked = [
            at
            for at, entry in run.others.items()
            if (names[entry.node_id].partition(" (new on")[0], at) in heard
        ]
        voucher = next((number for other, number in sorted(heard) if runs[other].vouches), 0)
        with suppress(NodeError):
            run.confirm(ticked, voucher, "Treasury", name)
