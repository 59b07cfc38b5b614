"""Round 0 of a ceremony: the handshake in which participants compare what they know (R13, R26, R30)."""

from collections.abc import Iterable, Sequence

from mpc.certificate import Certificate
from mpc.dealing import Dealing
from signers.errors import RefusalError, SessionAbort
from signers.store.tables import share_set_rules
from signers.store.tables.anchors import holders_of
from signers.store.tables.held_keys import find_certified_share, open_share
from signers.store.tables.share_set_rules import ACTIVATED, FINAL
from signers.workflow.ceremonies.ceremony_state import CeremonyCache, LiveCeremony
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.shares.share_lifecycle import ShareLifecycle
from wire.ceremonies.ceremony_handshake import HandshakeNotes, ShareSetNote
from wire.ceremonies.share_set_statement import ABANDONED, SignedSetStatement
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.history import proofs
from wire.intents.intent import Intent
from wire.votes.approval import APPROVE

# These limits keep the notes below 64 KiB, even in the largest group.
_MAX_DECISIONS, _MAX_SETS, _MAX_STATEMENTS = 100, 16, 16
# This is far above a ceremony's deadline and the usual difference between clocks.
_MAX_TIME_DIFFERENCE_MS = 3_600_000


class HelloRound(NodePart):
    """The builder of this node's notes for round 0, and the checks of the other participants' notes."""

    def __init__(self, node: NodeContext, ceremonies: CeremonyCache, lifecycle: ShareLifecycle) -> None:
        super().__init__(node)
        self._ceremonies = ceremonies
        self._lifecycle = lifecycle

    def build_notes(self, ceremony: LiveCeremony, session_keys: Sequence[bytes]) -> bytes:
        """Return this node's encoded notes: the decisions, share sets and abandonment statements that it
        knows.
        """
        decisions = self._store.requests.decisions(ceremony.context.digest.hex())
        # Rejections and withdrawals come first, because the start order carries the approvals anyway.
        decisions.sort(key=lambda decision: decision.decision == APPROVE)
        groups = _epochs_before(ceremony.intent)
        held = [share_set for group_id in groups for share_set in self._store.shares.of_group(group_id)]
        held.sort(key=lambda share_set: -share_set.number)
        sets = tuple(
            ShareSetNote(
                share_set.group_id,
                share_set.epoch,
                share_set.attempt,
                bytes.fromhex(share_set.session_id),
                share_set.base,
                share_set.state,
            )
            for share_set in held[:_MAX_SETS]
        )
        abandoned = self._store.statements.abandoned_in(ceremony.intent.target.group_id)
        return HandshakeNotes(
            tuple(decisions[:_MAX_DECISIONS]),
            sets,
            tuple(abandoned[:_MAX_STATEMENTS]),
            self._prove_staying(ceremony, session_keys),
            self._store.now() if ceremony.intent.history and ceremony.source else 0,
        ).encode()

    def _find_set_to_prove(self, ceremony: LiveCeremony, node_id: str) -> Certificate | None:
        """Return the set that the ceremony replaces, if this participant must prove a share of it (R38)."""
        link, replaced = ceremony.intent.history, ceremony.intent.target.certificate_hash
        if (
            link is None
            or not replaced
            or node_id in link.repairs
            or node_id not in ceremony.manifest.node_ids
        ):
            return None
        if (old := self._store.anchors.certificate(replaced, self._data_key)) is None:
            raise RefusalError("target_not_certified", "this node lacks the target group's certificate")
        return old if node_id in holders_of(old) else None

    def _prove_staying(self, ceremony: LiveCeremony, session_keys: Sequence[bytes]) -> bytes:
        own_id = self._identity.node_id
        if (old := self._find_set_to_prove(ceremony, own_id)) is None:
            return b""
        if not (record := find_certified_share(self._store.shares, ceremony.manifest.group_id, old.hash())):
            raise RefusalError(
                "needs_repair",
                "this node lacks the group's current share: create a new request to give it a new share",
            )
        share = open_share(record, own_id, self._data_key, verified=old)
        return proofs.prove_staying(share, ceremony.context.session_id(), session_keys)

    def _check_is_recent(self, ceremony: LiveCeremony, index: int, time: int) -> None:
        """Refuse a replayed hello. Its sender may know by now that another receiver was removed (R38)."""
        is_proved_dealer = ceremony.intent.history and ceremony.source and ceremony.deals
        if is_proved_dealer and abs(self._store.now() - time) > _MAX_TIME_DIFFERENCE_MS:
            node_id = ceremony.context.participants[index - 1].node_id
            raise SessionAbort(
                "stale_hello", f"the time of node {node_id} differs by over an hour: check both nodes' clocks"
            )

    def _check_staying(self, ceremony: LiveCeremony, index: int, keys: Sequence[bytes], proof: bytes) -> None:
        context = ceremony.context
        node_id = context.participants[index - 1].node_id
        old = self._find_set_to_prove(ceremony, node_id) if ceremony.deals else None
        if old and not proofs.is_staying_proved(old.statement, node_id, context.session_id(), keys, proof):
            raise SessionAbort(
                "bad_share_proof",
                "a staying holder has not proved its share, so it may have been removed",
                index,
            )

    def check(self, ceremony: LiveCeremony, machine: Dealing) -> None:
        """Check the other participants' notes before any secret is sent.

        Raises SessionAbort or RefusalError.
        """
        session_keys = machine.session_keys
        for index, data in machine.notes.items():
            if index == ceremony.index:
                continue
            try:
                notes = HandshakeNotes.parse(data)
            except (CanonicalError, WireError) as error:
                raise SessionAbort("bad_notes", str(error), index) from None
            new_withdrawal = self._checks.record_vetoes(
                ceremony.manifest, ceremony.source_manifest, ceremony.context.digest, notes.decisions
            )
            if new_withdrawal:
                # R13: the votes were counted without this withdrawal.
                raise SessionAbort("withdrawn", "a holder has withdrawn an approval")
            self._store_abandon_statements(notes.abandoned)
            self._check_sets(ceremony, index, notes.sets)
            self._check_staying(ceremony, index, session_keys[index], notes.proof)
            self._check_is_recent(ceremony, index, notes.time)
        void = self.find_void_sessions(ceremony)
        for session_id in self._ceremonies.to_be_void(ceremony):
            if session_id not in void:
                raise SessionAbort(
                    "set_undecided",
                    f"this node activated another share set of the group in session {session_id[:16]}; it"
                    " can join a new attempt only after a participant of that session has confirmed that it"
                    " abandoned the share set",
                )

    def find_void_sessions(self, ceremony: LiveCeremony) -> set[str]:
        """Return the session ids of the conflicting sets that this node has activated and that are now void
        (R26).
        """
        joining = ceremony.roster().participants
        void = set()
        for session_id in self._ceremonies.to_be_void(ceremony):
            record = self._store.sessions.get(session_id)
            abandoned_by = self._store.statements.abandoned_by(session_id)
            if record is None or not abandoned_by:
                continue
            if share_set_rules.is_void(self._ceremonies.load(record).roster(), joining, abandoned_by):
                void.add(session_id)
        return void

    def _store_abandon_statements(self, statements: Iterable[SignedSetStatement]) -> None:
        """Store the validly signed statements that a participant abandoned one of this node's sessions."""
        for statement in statements:
            record = self._store.sessions.get(statement.session_id.hex())
            if record is None or statement.state != ABANDONED:
                continue
            ceremony = self._ceremonies.load(record)
            key = ceremony.verify_key(statement.node_id)
            named = (statement.vault_id, statement.group_id, statement.epoch)
            if named != (ceremony.intent.vault_id, ceremony.intent.target.group_id, ceremony.context.epoch):
                continue
            if key is not None and statement.verify(key):
                self._store.statements.add(statement, own=False)

    def _check_sets(self, ceremony: LiveCeremony, index: int, notes: Iterable[ShareSetNote]) -> None:
        """Abort if a participant's share sets show that the group already has a key, or a later epoch.

        A later epoch also quarantines this node if it holds an older set of that group.
        """
        intent = ceremony.intent
        for note in notes:
            if intent.source is None and note.group_id == intent.target.group_id:
                if note.state in (ACTIVATED, FINAL):  # R26
                    raise SessionAbort(
                        "group_has_key", f"participant {index} has already activated shares of this group"
                    )
            elif note.state == FINAL and note.epoch > _epochs_before(intent).get(note.group_id, note.epoch):
                self._lifecycle.quarantine_behind_peer(intent, note, index)
                raise SessionAbort(
                    "behind_peers",
                    f"participant {index} has newer certified shares of group {note.group_id} (epoch"
                    f" {note.epoch})",
                )


def _epochs_before(intent: Intent) -> dict[str, int]:
    """Return the epoch that the source and the target group each have before this request, by group id."""
    groups = {intent.target.group_id: intent.target.epoch - 1}
    if intent.source is not None:
        groups[intent.source.group_id] = intent.source.epoch
    return groups
