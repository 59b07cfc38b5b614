"""The one share set of a vault's Main group under which a node counts outside approvals (R42).

The coordinator can withhold the Reshare that removed a holder, and former holders keep their identity keys.
An approval therefore counts only with a share proof, and only while no verified entry shows a later set.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from mpc.certificate import Certificate
from signers.checks.history.proved_history import ProvedHistory
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from wire.history.proofs import is_vote_proved
from wire.history.state import Entry, VaultState, list_proved_sets
from wire.holders.manifest import Manifest
from wire.intents.intent import NamedSet
from wire.votes.approval import NodeApproval


@dataclass(frozen=True)
class MainSet:
    """The newest share set that a node knows of the Main group.

    `is_current` is false if the node has evidence that it has missed a later set, or during a conflict.
    `is_proved` is false if only a switch names the set.
    """

    roster: Manifest
    certificate: Certificate
    is_current: bool
    is_proved: bool

    def keep_proved(self, approvals: Iterable[NodeApproval]) -> tuple[NodeApproval, ...]:
        """Return the approvals whose share proofs are valid under this set."""
        return tuple(each for each in approvals if is_vote_proved(self.certificate.statement, each))

    def accepts(self, proved: Collection[str]) -> bool:
        """Return whether the share proofs of these holders show that they are Main holders."""
        # Whoever invents a set can know the secrets of t - 1 of its public shares.
        return self.is_current and (self.is_proved or len(proved) >= self.roster.threshold)


def load_main_set(
    store: NodeStore, data_key: DataKey, history: ProvedHistory, vault_id: str
) -> MainSet | None:
    """Return the Main group's newest share set, or None unless a verified entry has its roster."""
    anchor = store.anchors.require(vault_id, data_key).anchor
    newest, state = store.anchors.newest(anchor.main_group_id), history.compute(anchor)
    status = store.history.status(vault_id)
    certificate = newest and store.anchors.certificate(newest.certificate_hash, data_key, vault_id)
    if not (newest and certificate and state and status):
        return None
    entries = history.list_entries(anchor)
    known = NamedSet(anchor.main_group_id, newest.epoch, newest.certificate_hash)
    roster = _find_roster(store, entries, known.group_id, certificate.statement.context.manifest_hash)
    if roster is None:
        return None
    is_current = not status.conflict and _is_current(known, state, entries)
    return MainSet(roster, certificate, is_current, known in list_proved_sets(entries))


def _is_current(known: NamedSet, state: VaultState, entries: Collection[Entry]) -> bool:
    """Return whether no entry shows that the set, or the whole Main group, may have been replaced."""
    # An entry that does not count follows a governance entry that this node lacks.
    if len(entries) > len(state.entries):
        return False
    side = state.sides[0]
    kept = (each for entry in side.chain for each in entry.link.keeps)
    shown = {*list_proved_sets(entries), *kept}
    live = (x for x in shown if x.group_id == known.group_id and x.certificate_hash not in side.dropped)
    return all(each.epoch < known.epoch or each == known for each in live)


def _find_roster(
    store: NodeStore, entries: Iterable[Entry], group_id: str, manifest_hash: bytes
) -> Manifest | None:
    """Return the group's roster with this hash from an entry that has it."""
    for entry in entries:
        for group, name in ((entry.intent.target, "manifest"), (entry.intent.source, "source_manifest")):
            if group and (group.group_id, group.manifest_hash) == (group_id, manifest_hash):
                documents = store.history.get([entry.id.hex()])[0]
                roster = Manifest.parse(getattr(documents, name).encode())
                # An entry's MAC covers its intent, but not the texts of its rosters.
                return roster if roster.hash() == manifest_hash else None
    return None
