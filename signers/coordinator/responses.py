"""The coordinator's responses. The node validates every field, as the coordinator may be hostile."""

from base64 import b64decode, b64encode
from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Annotated, Any, ClassVar

from mpc.certificate import MAX_CERTIFICATE_BYTES, Certificate
from mpc.errors import MPCError
from signers.errors import sanitize
from wire.audit_checkpoint import MAX_LINKS, Checkpoint
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.codec.canonical_json import Json, canonical_bytes
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Hash, HexHash, Record, integer, list_of, nested, text, texts
from wire.holders.holder_card import HolderCard
from wire.holders.introduction import SignedIntroduction
from wire.holders.manifest import MAX_PARTICIPANTS
from wire.holders.pairing import MAX_PROPOSALS, PairingMessage, PairingProposal
from wire.intents.intent import intent_digest
from wire.node_api.node_api_limits import (
    MAX_EPOCHS,
    MAX_HISTORIC_REQUESTS,
    MAX_LISTED_ENTRIES,
    MAX_NOTE,
    MAX_SAVED_STATEMENTS,
    MAX_VAULT_NAMES,
)
from wire.node_api.node_request_signature import MAX_PEERS
from wire.node_api.state_changes import BackupPosition
from wire.policy.address_book import MAX_CONTRACTS
from wire.policy.attachments import MAX_ATTACHMENT_BYTES
from wire.policy.policy_statement import MAX_GROUPS, SignedPolicyStatement
from wire.policy.vault_policy import VaultPolicy
from wire.signing.signed_request import SignedRequestChain
from wire.votes.approval import NodeApproval
from wire.votes.freeze import SignedFreeze
from wire.votes.not_frozen import MAX_MESSAGES, NotFrozen
from wire.votes.passkey_approval import PasskeyApproval

# A manifest of 100 holders has about 60 kB, and ten times as much if each holder has four passkeys. An intent
# may contain 224 KiB of PSBTs to sign, in hex.
_MAX_MANIFEST, _MAX_INTENT = 1 << 20, 1 << 19
_MAX_ITEMS = 4096
# These limits apply to one request, and allow for forty years of a daily Refresh.
_MAX_CERTIFICATES, _MAX_GOVERNANCE_CHANGES = 1 << 14, 1 << 12


class ResponseRecord(Record):
    """The base class of response records. Unknown fields of a newer coordinator are ignored, as nothing here
    is signed or trusted.
    """

    IGNORE_UNKNOWN_FIELDS: ClassVar[bool] = True


def _display_text(**rules: Any) -> Codec:
    """Return the codec for untrusted text that is shown to the operator, which it sanitises."""
    return Codec(lambda fields, name: sanitize(fields.text(name, **rules)))


def _decode_base64(value: Json) -> bytes:
    """Decode base64, or return empty bytes for an invalid value, which the later parsing then rejects."""
    if not isinstance(value, str):
        return b""
    try:
        return b64decode(value, validate=True)
    except ValueError:
        return b""


def _decode_certificate(value: Json) -> bytes:
    """Decode a base64 certificate, or return empty bytes if it is invalid or too large."""
    data = _decode_base64(value)
    return data if len(data) <= MAX_CERTIFICATE_BYTES else b""


def _encode_base64(data: bytes) -> str:
    return b64encode(data).decode()


_Certificate = Annotated[
    bytes, Codec(lambda fields, name: _decode_certificate(fields.take(name)), _encode_base64)
]
_CERTIFICATES = Codec(
    lambda fields, name: tuple(map(_decode_certificate, fields.list(name, max_length=_MAX_CERTIFICATES))),
    lambda certificates: list(map(_encode_base64, certificates)),
)
_Certificates = Annotated[tuple[bytes, ...], _CERTIFICATES]


@dataclass(frozen=True)
class ShownCheckpoint(ResponseRecord):
    """A checkpoint of the audit log, with the 32-byte digests of the rows since the node's last one."""

    checkpoint: Checkpoint
    digests: Annotated[
        tuple[bytes, ...], Codec(lambda fields, name: fields.hex_list(name, 32, max_length=MAX_LINKS))
    ]


@dataclass(frozen=True)
class ListedPeer:
    """A node that the coordinator lists. Only the card's keys can be verified; `name` is the coordinator's
    claim (R4).
    """

    name: str
    card: HolderCard

    @classmethod
    def parse_list(cls, value: Json) -> list[ListedPeer]:
        """Parse the response of the peers endpoint. Raises WireError."""
        fields = FieldReader(value, "answer")
        peers = [
            cls(sanitize(entry.text("name", max_length=100)), HolderCard.from_json(entry.take("holder_card")))
            for entry in fields.objects("peers", max_length=MAX_PEERS)
        ]
        fields.end()
        return peers


@dataclass(frozen=True)
class _RequestTexts(ResponseRecord):
    """The canonical JSON texts of a request, each "" if it does not apply, and the decisions about the
    request.
    """

    intent: Annotated[str, text(max_length=_MAX_INTENT)]
    manifest: Annotated[str, text(max_length=_MAX_MANIFEST)]
    source_manifest: Annotated[str, text(max_length=_MAX_MANIFEST, empty=True)]
    policy: Annotated[str, text(max_length=VaultPolicy.MAX_BYTES)]
    new_policy: Annotated[str, text(max_length=VaultPolicy.MAX_BYTES, empty=True)]
    decisions: Annotated[tuple[Json, ...], Codec(lambda fields, name: tuple(fields.list(name)), list)] = ()

    @cached_property
    def digest(self) -> str:
        """Return the digest of the intent's text in hex, whether or not the text is a valid intent."""
        return intent_digest(self.intent.encode()).hex()


@dataclass(frozen=True)
class HistoryDocuments(_RequestTexts):
    """The documents of a past request that changed a vault's share sets, policy or Main group.

    `certificate` is the encoded final certificate of a request that made shares, or the proof of an Erase. It
    is empty for other requests. An entry of a proved history also has the certificates that it names in
    `named`, and a dealing's share proofs in `proofs` (`wire/history/entry.py`).
    """

    certificate: _Certificate = b""
    named: Annotated[tuple[bytes, ...], replace(_CERTIFICATES, sparse=True)] = ()
    proofs: Annotated[tuple[bytes, ...], replace(_CERTIFICATES, sparse=True)] = ()

    @cached_property
    def entry_id(self) -> str:
        """Return what `CompletedRequest.entry_id` is if the documents are valid."""
        try:
            return Certificate.parse(self.certificate).hash().hex() if self.proofs else self.digest
        except MPCError:
            return self.digest


@dataclass(frozen=True)
class UploadedRequest(HistoryDocuments):
    """A past request for a coordinator that has lost it, with the texts of its new policy's attachments."""

    attachments: Annotated[tuple[str, ...], replace(texts(max_length=1 + MAX_CONTRACTS), sparse=True)] = ()


@dataclass(frozen=True)
class RequestDocuments(_RequestTexts):
    """All documents that a node needs in order to check a request.

    `certificates` holds encoded certificates for the chain to the trust anchor. `decrees` holds the vault's
    governance changes, oldest first. `signed_request` is the API client's signed request
    (`wire/signing/signed_request.py`), or "" if there is none. The node never reads or shows `note`, and only
    hands it back to a restored coordinator.
    """

    certificates: _Certificates = ()
    decrees: Annotated[tuple[HistoryDocuments, ...], list_of(HistoryDocuments, _MAX_GOVERNANCE_CHANGES)] = ()
    signed_request: Annotated[str, replace(text(max_length=SignedRequestChain.MAX_BYTES), sparse=True)] = ""
    note: Annotated[str, replace(text(max_length=MAX_NOTE), sparse=True)] = ""

    def as_history(self) -> HistoryDocuments:
        """Return the request without its proofs, in the form in which completed requests are stored and
        shown.
        """
        return HistoryDocuments(**{name: getattr(self, name) for name in _RequestTexts.__annotations__})

    def encode_proofs(self, *, with_signed_request: bool = False) -> str:
        """Return the certificates and governance changes as one canonical JSON text to store, or "" if there
        are none. `with_signed_request` includes a signed request that the node could not verify yet.
        """
        names = ["certificates", "decrees"]
        if with_signed_request and self.signed_request:
            names.append("signed_request")
        if not any(getattr(self, name) for name in names):
            return ""
        document = self.to_json()
        return canonical_bytes({name: document[name] for name in names}).decode()


@dataclass(frozen=True)
class PresentedRequest(ResponseRecord):
    """A presented open request. With `own_request`, this node's approval will not count (R14)."""

    documents: RequestDocuments
    own_request: Annotated[bool, Codec(FieldReader.boolean, sparse=True)] = False


@dataclass(frozen=True)
class ClosedRequest(ResponseRecord):
    """A request that the coordinator reports as closed, with its state."""

    digest: HexHash
    state: Annotated[str, _display_text(max_length=32)]


@dataclass(frozen=True)
class StartOrder(ResponseRecord):
    """The coordinator's order to start a ceremony.

    `session_id` is in hex. `dealers` holds the ids of the nodes that deal or sign, and is empty for a KeyGen.
    """

    session_id: HexHash
    attempt: Annotated[int, integer()]
    dealers: Annotated[tuple[str, ...], texts(max_length=MAX_PARTICIPANTS)]
    documents: RequestDocuments


@dataclass(frozen=True)
class RoundMessages(ResponseRecord):
    """The other participants' encoded envelopes for one round of a ceremony."""

    session_id: HexHash
    round: Annotated[int, integer(high=255)]
    envelopes: Annotated[
        tuple[bytes, ...],
        Codec(lambda fields, name: tuple(map(_decode_base64, fields.list(name, max_length=_MAX_ITEMS)))),
    ]


@dataclass(frozen=True)
class PeerAbort(ResponseRecord):
    """Another participant's ABORT envelope."""

    session_id: HexHash
    envelope: Annotated[bytes, Codec(lambda fields, name: _decode_base64(fields.take(name)))]


@dataclass(frozen=True)
class EndedCeremony(ResponseRecord):
    """A ceremony that the coordinator reports as ended. `certificate` is its encoded final certificate, or
    empty.
    """

    session_id: HexHash
    state: Annotated[str, _display_text(max_length=32)]
    reason: Annotated[str, _display_text(max_length=2000, empty=True)]
    certificate: _Certificate


@dataclass(frozen=True)
class ItemError(ResponseRecord):
    """The error for an item of the node's request that the coordinator did not accept, for example
    "messages[0]".
    """

    item: Annotated[str, text(max_length=64)]
    code: Annotated[str, _display_text(max_length=64)]
    message: Annotated[str, _display_text(max_length=2000, empty=True)]


def _parse_valid[R: Record](record_class: type[R], items: Iterable[Json]) -> list[R]:
    """Parse each item as `record_class`, and skip the malformed ones."""
    records = []
    for item in items:
        try:
            records.append(record_class.from_json(item))
        except WireError:
            continue
    return records


def _parse_passkey_votes(fields: FieldReader, name: str) -> tuple[PasskeyApproval, ...]:
    return tuple(_parse_valid(PasskeyApproval, fields.list(name, max_length=_MAX_ITEMS)))


@dataclass(frozen=True)
class TypedCode(ResponseRecord):
    """A confirmation code that the holder typed on the coordinator's page (R33)."""

    digest: HexHash
    code: Annotated[str, text(max_length=16)]


@dataclass(frozen=True)
class ShownFreeze(ResponseRecord):
    """A holder's signed freeze, with the certificate chain to a share set of that holder."""

    freeze: SignedFreeze
    certificates: _Certificates


@dataclass(frozen=True)
class ShownErasure(ResponseRecord):
    """A completed Erase with its approvals, and the Main group's proof that it can use the key."""

    documents: RequestDocuments
    proof: Annotated[bytes, Codec(lambda fields, name: _decode_base64(fields.take(name)), _encode_base64)]

    def as_history(self) -> HistoryDocuments:
        """Return the Erase in the form in which a node stores past requests."""
        return replace(self.documents.as_history(), certificate=self.proof)


def _parse_group_ids(fields: FieldReader, name: str) -> tuple[str, ...]:
    values = fields.texts(name, max_length=MAX_EPOCHS)
    return tuple(FieldReader({name: value}, fields.path(name)).identifier(name) for value in values)


@dataclass(frozen=True)
class ChangesReceipt(ResponseRecord):
    """The state of the coordinator's copy of this node's epochs and backups.

    `epochs_wanted` has the ids of groups whose epoch it lacks. `backups` is the position that it has stored.
    """

    epochs_wanted: Annotated[tuple[str, ...], Codec(_parse_group_ids)]
    backups: BackupPosition


@dataclass(frozen=True)
class NodeSyncResponse(ResponseRecord):
    """The response to one sync request."""

    NAME = "answer"

    requests: Annotated[tuple[PresentedRequest, ...], list_of(PresentedRequest, _MAX_ITEMS)] = ()
    closed: Annotated[tuple[ClosedRequest, ...], list_of(ClosedRequest, _MAX_ITEMS)] = ()
    starts: Annotated[tuple[StartOrder, ...], list_of(StartOrder, _MAX_ITEMS)] = ()
    messages: Annotated[tuple[RoundMessages, ...], list_of(RoundMessages, _MAX_ITEMS)] = ()
    aborts: Annotated[tuple[PeerAbort, ...], list_of(PeerAbort, _MAX_ITEMS)] = ()
    ended: Annotated[tuple[EndedCeremony, ...], list_of(EndedCeremony, _MAX_ITEMS)] = ()
    # These are the final certificates of the newest share sets of the groups in which this node is or was a
    # member (R30).
    certificates: _Certificates = ()
    # These are the passkey votes of this node's own holder. Malformed votes are skipped.
    passkeys: Annotated[tuple[PasskeyApproval, ...], Codec(_parse_passkey_votes)] = ()
    codes: Annotated[tuple[TypedCode, ...], replace(list_of(TypedCode, _MAX_ITEMS), sparse=True)] = ()
    freezes: Annotated[tuple[ShownFreeze, ...], replace(list_of(ShownFreeze, _MAX_ITEMS), sparse=True)] = ()
    # These are the ids of the vaults with governance changes or policy statements that this node has not
    # fetched.
    policy_news: Annotated[tuple[str, ...], replace(texts(max_length=_MAX_ITEMS), sparse=True)] = ()
    erasures: Annotated[
        tuple[ShownErasure, ...], replace(list_of(ShownErasure, _MAX_ITEMS), sparse=True)
    ] = ()
    errors: Annotated[tuple[ItemError, ...], list_of(ItemError, _MAX_ITEMS)] = ()
    # This is the next checkpoint of the coordinator's audit log.
    audit: ShownCheckpoint | None = None
    changes: Annotated[ChangesReceipt | None, nested(ChangesReceipt, sparse=True)] = None
    # This is true if "not frozen" questions or statements are waiting for this node.
    not_frozen: Annotated[bool, Codec(FieldReader.boolean, sparse=True)] = False
    objections: Annotated[
        tuple[NodeApproval, ...], replace(list_of(NodeApproval, _MAX_ITEMS), sparse=True)
    ] = ()
    # These are the decisions of people outside the groups that sign this node's payments (R42).
    outside_votes: Annotated[
        tuple[Json, ...],
        Codec(lambda fields, name: tuple(fields.list(name, max_length=_MAX_ITEMS)), sparse=True),
    ] = ()
    # A restored coordinator asks what this node has signed. The node's answer repeats this number.
    restore_question: Annotated[int, Codec(FieldReader.integer, sparse=True)] = 0
    # These are the digests of the open requests in which the coordinator ignores this node's approval.
    uncounted: Annotated[tuple[str, ...], replace(texts(max_length=_MAX_ITEMS), sparse=True)] = ()


@dataclass(frozen=True)
class StreamEvent(NodeSyncResponse):
    """A pushed event of the stream, or the response to submitted items. It is a sync response without its
    empty fields.

    `look` is true if the coordinator has more for the node, which the node must fetch with a sync request.
    """

    ALLOW_DEFAULTS: ClassVar[bool] = True

    look: Annotated[bool, Codec(FieldReader.boolean)] = False


@dataclass(frozen=True)
class ShownGroup(ResponseRecord):
    """The roster of a share set, with the hash of the set's certificate."""

    manifest: Annotated[str, text(max_length=_MAX_MANIFEST)]
    certificate_hash: Hash


_DIGESTS = Codec(
    lambda fields, name: tuple(
        each.hex() for each in fields.hex_list(name, 32, max_length=MAX_LISTED_ENTRIES)
    )
)


def _parse_statements(fields: FieldReader, name: str) -> tuple[SignedPolicyStatement, ...]:
    return tuple(_parse_valid(SignedPolicyStatement, fields.list(name, max_length=_MAX_ITEMS)))


@dataclass(frozen=True)
class PolicySyncResponse(ResponseRecord):
    """The response to a node's policy statement.

    `decrees` holds the governance changes that the node lacks, oldest first. `groups` holds the rosters of
    each group that can sign, including those of its former holders. `certificates` links both to the trust
    anchor. `statements` holds the other nodes' policy statements. `erasures` holds the completed Erase
    requests that precede one of the changes. `history` has the hex digests of the completed requests that the
    node can fetch, oldest first. `saved` holds the holders' statements that they have saved their shares.
    `next_history_page` is 0 unless `history` leaves out older requests.
    """

    NAME = "answer"

    certificates: _Certificates
    decrees: Annotated[tuple[HistoryDocuments, ...], list_of(HistoryDocuments, _MAX_GOVERNANCE_CHANGES)]
    groups: Annotated[tuple[ShownGroup, ...], list_of(ShownGroup, MAX_GROUPS)]
    statements: Annotated[tuple[SignedPolicyStatement, ...], Codec(_parse_statements)]
    erasures: Annotated[
        tuple[ShownErasure, ...], replace(list_of(ShownErasure, _MAX_ITEMS), sparse=True)
    ] = ()
    history: Annotated[tuple[str, ...], replace(_DIGESTS, sparse=True)] = ()
    next_history_page: Annotated[int, replace(integer(), sparse=True)] = 0
    saved: Annotated[
        tuple[SignedSetStatement, ...],
        replace(list_of(SignedSetStatement, MAX_SAVED_STATEMENTS), sparse=True),
    ] = ()


@dataclass(frozen=True)
class VaultOrigin(ResponseRecord):
    """The intent of the KeyGen or Import that gave a vault its key, with its final certificate."""

    NAME = "answer"

    intent: Annotated[str, text(max_length=_MAX_INTENT)]
    certificate: _Certificate


@dataclass(frozen=True)
class EnrolmentResponse:
    """The response to an enrolment: the node's organisation ("" for a service signer) and its name on the
    coordinator.
    """

    organisation_id: str
    name: str

    @classmethod
    def parse(cls, value: Json) -> EnrolmentResponse:
        """Parse the response of the enrolment endpoint. Raises WireError."""
        fields = FieldReader(value, "answer")
        organisation = fields.take("organisation_id")
        name = sanitize(fields.text("name", max_length=200, empty=True))
        if organisation is None:
            return cls("", name)
        return cls(
            FieldReader({"organisation_id": organisation}, "answer").identifier("organisation_id"), name
        )


def parse_fingerprints(value: Json) -> tuple[bytes, ...]:
    """Parse the fingerprints of the passkeys that the holder's account has. Raises WireError."""
    return FieldReader(value, "answer").hex_list("fingerprints", 32, max_length=_MAX_ITEMS)


def parse_proposals(value: Json) -> list[PairingProposal]:
    """Parse the groups that the coordinator proposes for pairing. Raises WireError."""
    proposals = FieldReader(value, "answer").objects("proposals", max_length=MAX_PROPOSALS)
    return list(map(PairingProposal.from_fields, proposals))


def parse_vault_names(value: Json) -> dict[str, str]:
    """Parse the coordinator's names of vaults, by vault id. Raises WireError."""
    vaults = FieldReader(value, "answer").objects("vaults", max_length=MAX_VAULT_NAMES)
    return {each.identifier("vault_id"): each.text("name") for each in vaults}


def parse_pairing_messages(value: Json) -> list[PairingMessage]:
    """Parse the messages of a pairing run. Raises WireError."""
    messages = FieldReader(value, "answer").objects("messages", max_length=MAX_PARTICIPANTS)
    return list(map(PairingMessage.from_fields, messages))


def parse_introductions(value: Json) -> tuple[SignedIntroduction, ...]:
    """Parse other holders' introductions from a response, and skip malformed ones. Raises WireError."""
    return tuple(
        _parse_valid(
            SignedIntroduction, FieldReader(value, "answer").list("introductions", max_length=_MAX_ITEMS)
        )
    )


def parse_not_frozen(value: Json) -> list[NotFrozen]:
    """Parse "not frozen" questions and statements, and skip malformed ones. Raises WireError."""
    return _parse_valid(NotFrozen, FieldReader(value, "answer").list("items", max_length=MAX_MESSAGES))


def parse_entries(value: Json) -> list[HistoryDocuments]:
    """Parse the unverified completed requests that the node has asked for. Raises WireError."""
    entries = FieldReader(value, "answer").objects("entries", max_length=MAX_HISTORIC_REQUESTS)
    return list(map(HistoryDocuments.from_fields, entries))


def parse_attachment(value: Json) -> str:
    """Parse the unverified text of a policy attachment from a response. Raises WireError."""
    return FieldReader(value, "answer").text("content", max_length=MAX_ATTACHMENT_BYTES)


def parse_missing_digests(value: Json) -> tuple[str, ...]:
    """Parse the hex digests of the past requests that the coordinator lacks. Raises WireError."""
    return tuple(
        digest.hex() for digest in FieldReader(value, "answer").hex_list("lacking", 32, max_length=_MAX_ITEMS)
    )
