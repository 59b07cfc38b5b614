"""The in-memory state of ceremonies that create shares, and the storage of their state and messages (R23)."""

from dataclasses import dataclass

from mpc.certificate import Certificate
from mpc.dealing import Dealing
from mpc.dealing_messages import ROUND_PREPARED
from mpc.dealing_rules import Source
from mpc.protocol import BROADCAST, Step
from mpc.session import SessionContext
from signers.errors import NodeError, SessionAbort
from signers.session_channel import SessionChannel, participant_keys
from signers.store.engine.encryption import AssociatedData
from signers.store.tables import share_set_rules
from signers.store.tables.sessions import SessionRecord
from signers.store.tables.share_set_rules import ACTIVATED, PREPARED, CeremonyRoster
from signers.workflow.context import NodeContext, NodePart
from wire.ceremonies.ceremony_context import dealing_source, session_context
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent


@dataclass
class LiveCeremony:
    """The in-memory state of one ceremony. It is rebuilt from the store after a restart.

    `source` is the certificate of the share set that deals, or None in a KeyGen or an Import. `index` is this
    node's participant index.
    """

    intent: Intent
    manifest: Manifest
    source_manifest: Manifest | None
    source: Certificate | None
    context: SessionContext
    index: int
    machine: Dealing | None = None

    @property
    def receives(self) -> bool:
        """Return whether this node receives a share of the new set. A node that only deals does not."""
        return self.index in self.context.receiver_indices

    @property
    def deals(self) -> bool:
        """Return whether this node is one of the dealers."""
        return any(dealer.index == self.index for dealer in self.context.dealers)

    @property
    def dealing_source(self) -> Source:
        """Return the source of the key to deal: a new key, an imported key or a share set."""
        return dealing_source(self.intent, self.source)

    def roster(self) -> CeremonyRoster:
        ids = [participant.node_id for participant in self.context.participants]
        return CeremonyRoster(frozenset(ids), frozenset(ids[: self.context.receivers]))

    def verify_key(self, node_id: str) -> bytes | None:
        """Return the certified or pinned signing key of a participant, or None for any other node."""
        return next(
            (
                participant.verify_key
                for participant in self.context.participants
                if participant.node_id == node_id
            ),
            None,
        )


def index_of(context: SessionContext, node_id: str) -> int:
    """Return the participant index of a node. Raises SessionAbort if the node is not a participant."""
    for participant in context.participants:
        if participant.node_id == node_id:
            return participant.index
    raise SessionAbort("not_a_participant", "this node is not a participant in this session")


class CeremonyCache(NodePart):
    """The ceremonies of one unlocked node: a cache in memory, backed by the encrypted state in the store."""

    def __init__(self, node: NodeContext) -> None:
        super().__init__(node)
        self._live: dict[str, LiveCeremony] = {}

    def load(self, record: SessionRecord) -> LiveCeremony:
        """Return the ceremony of a stored session, and rebuild it if it is not cached.

        Raises NodeError: request_missing, source_missing.
        """
        ceremony = self._live.get(record.session_id)
        if ceremony is None:
            ceremony = self._live[record.session_id] = self._rebuild(record)
        return ceremony

    def remember(self, session_id: str, ceremony: LiveCeremony) -> None:
        self._live[session_id] = ceremony

    def forget(self, session_id: str) -> None:
        self._live.pop(session_id, None)

    def _rebuild(self, record: SessionRecord) -> LiveCeremony:
        request = self._store.requests.get(record.digest)
        if request is None:
            raise NodeError(
                "request_missing", "the request for this session is missing from the node's database"
            )
        intent = Intent.parse(request.intent.encode())
        manifest = Manifest.parse(request.manifest.encode())
        source_manifest = (
            Manifest.parse(request.source_manifest.encode()) if request.source_manifest else None
        )
        context = session_context(intent, manifest, source_manifest, record.attempt, record.dealers)
        return LiveCeremony(
            intent,
            manifest,
            source_manifest,
            self._load_source_certificate(intent),
            context,
            index_of(context, self._identity.node_id),
        )

    def _load_source_certificate(self, intent: Intent) -> Certificate | None:
        if intent.source is None:
            return None
        source = self._store.anchors.certificate(intent.source.certificate_hash, self._data_key)
        if source is None:
            raise NodeError(
                "source_missing",
                "the certificate of the source share set is missing from the node's database",
            )
        return source

    def stage(self, record: SessionRecord) -> str:
        """Return how far this node has committed itself: the state of its set, or "" before it has signed
        `prepared`.

        A node that only deals has no set, but its `prepared` and `activated` signatures bind it just as much.
        """
        held = self._store.shares.of_session(record.session_id)
        if held is not None:
            return held.state
        if record.round < ROUND_PREPARED or self.load(record).receives:
            return ""
        return PREPARED if record.round == ROUND_PREPARED else ACTIVATED

    def to_abandon(self, ceremony: LiveCeremony) -> list[str]:
        """Return the ids of the sessions that conflict with a new attempt and that this node may abandon
        (R26).
        """
        target = ceremony.intent.target
        held = self._store.shares.of_group(target.group_id)
        session_ids = [
            share_set.session_id
            for share_set in share_set_rules.to_abandon(held, target.group_id, target.epoch)
        ]
        return session_ids + self._conflicting_as_dealer(ceremony, PREPARED)

    def to_be_void(self, ceremony: LiveCeremony) -> list[str]:
        """Return the ids of the sessions that conflict with a new attempt and that this node has activated
        (R26).
        """
        target = ceremony.intent.target
        held = self._store.shares.of_group(target.group_id)
        session_ids = [
            share_set.session_id
            for share_set in share_set_rules.must_be_void(held, target.group_id, target.epoch)
        ]
        return session_ids + self._conflicting_as_dealer(ceremony, ACTIVATED)

    def _conflicting_as_dealer(self, ceremony: LiveCeremony, stage: str) -> list[str]:
        """Return the ids of the conflicting sessions at `stage` in which this node only deals.

        The node has no share set for them, but the receivers wait for its signatures as for any other
        participant's.
        """
        target, session_ids = ceremony.intent.target, []
        for record in self._store.sessions.active():
            other = self.load(record)
            group_id, epoch = other.intent.target.group_id, other.context.epoch
            conflicts = group_id == target.group_id and epoch >= target.epoch
            if conflicts and not other.receives and self.stage(record) == stage:
                session_ids.append(record.session_id)
        return session_ids

    # Protocol state

    def _associated_data(self, ceremony: LiveCeremony) -> AssociatedData:
        intent, context = ceremony.intent, ceremony.context
        return AssociatedData(
            "session",
            self._identity.node_id,
            context.domain,
            intent.vault_id,
            intent.target.group_id,
            context.epoch,
            context.session_id().hex(),
        )

    def seal(self, ceremony: LiveCeremony, machine: Dealing) -> bytes:
        """Return the encrypted protocol state to store, or empty bytes if the protocol has finished."""
        # A finished machine has no state left. Its results are the share and the certificate.
        return (
            b""
            if machine.finished
            else self._data_key.seal(self._associated_data(ceremony), machine.to_bytes())
        )

    def load_machine(self, record: SessionRecord, ceremony: LiveCeremony) -> Dealing:
        """Return the ceremony's protocol state machine, and decrypt it from the store if it is not in memory.

        Raises NodeError as `DataKey.open` does, and the errors of `Dealing.from_bytes`.
        """
        if ceremony.machine is None:
            state = self._data_key.open(self._associated_data(ceremony), record.sealed)
            ceremony.machine = Dealing.from_bytes(
                ceremony.context, state, self._identity.sign, source=ceremony.dealing_source
            )
        return ceremony.machine

    # Messages

    def session_channel(self, ceremony: LiveCeremony) -> SessionChannel:
        """Return the object that signs and verifies the ceremony's envelopes.

        All messages are broadcast: the protocol itself encrypts the parts that are for one recipient.
        """
        context = ceremony.context
        return SessionChannel(
            context.session_id(),
            context.protocol,
            participant_keys(context),
            ceremony.index,
            self._identity.sign,
        )

    def queue(self, session_id: str, ceremony: LiveCeremony, step: Step) -> None:
        """Sign the messages of a protocol step and store them for delivery, in the caller's transaction."""
        for message in step.outgoing:
            envelope = self.session_channel(ceremony).sign_envelope(message.round, BROADCAST, message.body)
            self._store.sessions.queue(session_id, envelope)
