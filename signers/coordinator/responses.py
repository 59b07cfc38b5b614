"""The coordinator's responses. The node validates every field, as the coordinator may be hostile."""

from base64 import b64decode, b64encode
from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Annotated, Any, ClassVar, TypeVar

from mpc.certificate import MAX_CERTIFICATE_BYTES
from signers.errors import plain
from wire.audit_checkpoint import MAX_LINKS, Checkpoint
from wire.canonical_json import Json, canonical_bytes
from wire.fields import Fields, WireError
from wire.freeze import Freeze
from wire.holder_card import HolderCard
from wire.intent import intent_digest
from wire.introduction import Introduction
from wire.manifest import MAX_PARTICIPANTS
from wire.node_request_signature import MAX_PEERS
from wire.passkey_approval import PasskeyApproval
from wire.policy_statement import MAX_GROUPS, PolicyStatement
from wire.record import Form, Hash, HexHash, Record, integer, several, text, texts
from wire.signed_request import SignedRequest
from wire.vault_policy import VaultPolicy

R = TypeVar("R", bound=Record)
# A manifest of 100 holders has about 60 kB, and ten times as much if each holder has four passkeys. An intent
# may contain 96 KiB of messages to sign, in hex.
_MAX_MANIFEST, _MAX_INTENT = 1 << 20, 1 << 19
_MAX_ITEMS = 4096
# These limits apply to one request. A coordinator of 0.1.0 sends a vault's whole history each time, so they
# allow for forty years of a daily Refresh.
_MAX_CERTIFICATES, _MAX_DECREES = 1 << 14, 1 << 12


class Said(Record):
    """The base class of response records. Unknown fields of a newer coordinator are ignored, as nothing here
    is signed or trusted.
    """

    LOOSE: ClassVar[bool] = True


def _shown(**rules: Any) -> Form:
    """Return the codec for untrusted text that is shown to the operator, which it sanitises."""
    return Form(lambda fields, name: plain(fields.text(name, **rules)))


def _base64(value: Json) -> bytes:
    """Decode base64, or return empty bytes for an invalid value, which the later parsing then rejects."""
    if not isinstance(value, str):
        return b""
    try:
        return b64decode(value, validate=True)
    except ValueError:
        return b""


def _certificate(value: Json) -> bytes:
    """Decode a base64 certificate, or return empty bytes if it is invalid or too large."""
    data = _base64(value)
    return data if len(data) <= MAX_CERTIFICATE_BYTES else b""


def _written(data: bytes) -> str:
    return b64encode(data).decode()


_Certificate = Annotated[bytes, Form(lambda fields, name: _certificate(fields.take(name)), _written)]
_Certificates = Annotated[
    tuple[bytes, ...],
    Form(
        lambda fields, name: tuple(map(_certificate, fields.list(name, max_length=_MAX_CERTIFICATES))),
        lambda certificates: list(map(_written, certificates)),
    ),
]


@dataclass(frozen=True)
class ShownCheckpoint(Said):
    """A checkpoint of the audit log, with the 32-byte digests of the rows since the node's last one."""

    checkpoint: Checkpoint
    digests: Annotated[
        tuple[bytes, ...], Form(lambda fields, name: fields.hexes(name, 32, max_length=MAX_LINKS))
    ]


@dataclass(frozen=True)
class Peer:
    """A node that the coordinator lists. Only the card's keys can be verified; `name` is the coordinator's
    claim (R4).
    """

    name: str
    card: HolderCard

    @classmethod
    def read_all(cls, value: Json) -> "list[Peer]":
        """Parse the response of the peers endpoint. Raises WireError."""
        fields = Fields(value, "answer")
        peers = [
            cls(plain(entry.text("name", max_length=100)), HolderCard.from_json(entry.take("holder_card")))
            for entry in fields.objects("peers", max_length=MAX_PEERS)
        ]
        fields.end()
        return peers


@dataclass(frozen=True)
class _Texts(Said):
    """The canonical JSON texts of a request, each "" if it does not apply, and the decisions about the
    request.
    """

    intent: Annotated[str, text(max_length=_MAX_INTENT)]
    manifest: Annotated[str, text(max_length=_MAX_MANIFEST)]
    source_manifest: Annotated[str, text(max_length=_MAX_MANIFEST, empty=True)]
    policy: Annotated[str, text(max_length=VaultPolicy.MAX_BYTES)]
    new_policy: Annotated[str, text(max_length=VaultPolicy.MAX_BYTES, empty=True)]
    decisions: Annotated[tuple[Json, ...], Form(lambda fields, name: tuple(fields.list(name)), list)] = ()

    @cached_property
    def digest(self) -> str:
        """Return the digest of the intent's text in hex, whether or not the text is a valid intent."""
        return intent_digest(self.intent.encode()).hex()


@dataclass(frozen=True)
class DecreeDocuments(_Texts):
    """The documents of a past request that changed a vault's share sets, policy or Main group.

    `certificate` is the encoded final certificate of a request that made shares, or the proof of an Erase. It
    is empty for other requests.
    """

    certificate: _Certificate = b""


@dataclass(frozen=True)
class Documents(_Texts):
    """All documents that a node needs in order to check a request.

    `certificates` holds encoded certificates for the chain to the trust anchor. `decrees` holds the vault's
    governance changes, oldest first. `signed_request` is the API client's signed request
    (`wire/signed_request.py`), or "" if there is none.
    """

    certificates: _Certificates = ()
    decrees: Annotated[tuple[DecreeDocuments, ...], several(DecreeDocuments, _MAX_DECREES)] = ()
    signed_request: Annotated[str, replace(text(max_length=SignedRequest.MAX_BYTES), sparse=True)] = ""

    def as_decree(self) -> DecreeDocuments:
        """Return the request without its proofs, in the form in which completed requests are stored and
        shown.
        """
        return DecreeDocuments(**{name: getattr(self, name) for name in _Texts.__annotations__})

    def proofs(self) -> str:
        """Return the certificates and governance changes as one canonical JSON text to store, or "" if there
        are none.
        """
        if not self.certificates and not self.decrees:
            return ""
        document = self.to_json()
        return canonical_bytes({name: document[name] for name in ("certificates", "decrees")}).decode()


@dataclass(frozen=True)
class PresentedRequest(Said):
    """An open request that the coordinator presents to the node."""

    documents: Documents


@dataclass(frozen=True)
class Closed(Said):
    """A request that the coordinator reports as closed, with its state."""

    digest: HexHash
    state: Annotated[str, _shown(max_length=32)]


@dataclass(frozen=True)
class Start(Said):
    """The coordinator's order to start a ceremony.

    `session_id` is in hex. `dealers` holds the ids of the nodes that deal or sign, and is empty for a KeyGen.
    """

    session_id: HexHash
    attempt: Annotated[int, integer()]
    dealers: Annotated[tuple[str, ...], texts(max_length=MAX_PARTICIPANTS)]
    documents: Documents


@dataclass(frozen=True)
class RoundMessages(Said):
    """The other participants' encoded envelopes for one round of a ceremony."""

    session_id: HexHash
    round: Annotated[int, integer(high=255)]
    envelopes: Annotated[
        tuple[bytes, ...],
        Form(lambda fields, name: tuple(map(_base64, fields.list(name, max_length=_MAX_ITEMS)))),
    ]


@dataclass(frozen=True)
class PeerAbort(Said):
    """Another participant's ABORT envelope."""

    session_id: HexHash
    envelope: Annotated[bytes, Form(lambda fields, name: _base64(fields.take(name)))]


@dataclass(frozen=True)
class Ended(Said):
    """A ceremony that the coordinator reports as ended. `certificate` is its encoded final certificate, or
    empty.
    """

    session_id: HexHash
    state: Annotated[str, _shown(max_length=32)]
    reason: Annotated[str, _shown(max_length=2000, empty=True)]
    certificate: _Certificate


@dataclass(frozen=True)
class ItemError(Said):
    """The error for an item of the node's request that the coordinator did not accept, for example
    "messages[0]".
    """

    item: Annotated[str, text(max_length=64)]
    code: Annotated[str, _shown(max_length=64)]
    message: Annotated[str, _shown(max_length=2000, empty=True)]


def _good(of: type[R], items: Iterable[Json]) -> list[R]:
    """Parse each item as the record class `of`, and skip the malformed ones."""
    records = []
    for item in items:
        try:
            records.append(of.from_json(item))
        except WireError:
            continue
    return records


def _passkeys(fields: Fields, name: str) -> tuple[PasskeyApproval, ...]:
    return tuple(_good(PasskeyApproval, fields.list(name, max_length=_MAX_ITEMS)))


@dataclass(frozen=True)
class GivenCode(Said):
    """A confirmation code that the holder typed on the coordinator's page (R33)."""

    digest: HexHash
    code: Annotated[str, text(max_length=16)]


@dataclass(frozen=True)
class ShownFreeze(Said):
    """A holder's signed freeze, with the certificate chain to a share set of that holder."""

    freeze: Freeze
    certificates: _Certificates


@dataclass(frozen=True)
class ShownErasure(Said):
    """A completed Erase with its approvals, and the Main group's proof that it can use the key."""

    documents: Documents
    proof: Annotated[bytes, Form(lambda fields, name: _base64(fields.take(name)), _written)]

    def as_history(self) -> DecreeDocuments:
        """Return the Erase in the form in which a node stores past requests."""
        return replace(self.documents.as_decree(), certificate=self.proof)


@dataclass(frozen=True)
class Answer(Said):
    """The response to one sync request."""

    NAME = "answer"

    requests: Annotated[tuple[PresentedRequest, ...], several(PresentedRequest, _MAX_ITEMS)] = ()
    closed: Annotated[tuple[Closed, ...], several(Closed, _MAX_ITEMS)] = ()
    starts: Annotated[tuple[Start, ...], several(Start, _MAX_ITEMS)] = ()
    messages: Annotated[tuple[RoundMessages, ...], several(RoundMessages, _MAX_ITEMS)] = ()
    aborts: Annotated[tuple[PeerAbort, ...], several(PeerAbort, _MAX_ITEMS)] = ()
    ended: Annotated[tuple[Ended, ...], several(Ended, _MAX_ITEMS)] = ()
    # These are the final certificates of the newest share sets of the groups in which this node is or was a
    # member (R30).
    certificates: _Certificates = ()
    # These are the passkey votes of this node's own holder. Malformed votes are skipped.
    passkeys: Annotated[tuple[PasskeyApproval, ...], Form(_passkeys)] = ()
    # A coordinator of 0.1.0 sends neither of the next two fields.
    codes: Annotated[tuple[GivenCode, ...], replace(several(GivenCode, _MAX_ITEMS), sparse=True)] = ()
    freezes: Annotated[tuple[ShownFreeze, ...], replace(several(ShownFreeze, _MAX_ITEMS), sparse=True)] = ()
    # These are the ids of the vaults with governance changes or policy statements that this node has not
    # fetched.
    policy_news: Annotated[tuple[str, ...], replace(texts(max_length=_MAX_ITEMS), sparse=True)] = ()
    erasures: Annotated[
        tuple[ShownErasure, ...], replace(several(ShownErasure, _MAX_ITEMS), sparse=True)
    ] = ()
    errors: Annotated[tuple[ItemError, ...], several(ItemError, _MAX_ITEMS)] = ()
    # This is the next checkpoint of the coordinator's audit log.
    audit: ShownCheckpoint | None = None


@dataclass(frozen=True)
class News(Answer):
    """A pushed event of the stream, or the response to submitted items. It is a sync response without its
    empty fields.

    `look` is true if the coordinator has more for the node, which the node must fetch with a sync request.
    """

    DEFAULTS: ClassVar[bool] = True

    look: Annotated[bool, Form(Fields.boolean)] = False


@dataclass(frozen=True)
class ShownGroup(Said):
    """The roster of a share set, with the hash of the set's certificate."""

    manifest: Annotated[str, text(max_length=_MAX_MANIFEST)]
    certificate_hash: Hash


def _statements(fields: Fields, name: str) -> tuple[PolicyStatement, ...]:
    return tuple(_good(PolicyStatement, fields.list(name, max_length=_MAX_ITEMS)))


@dataclass(frozen=True)
class PolicyNews(Said):
    """The response to a node's policy statement.

    `decrees` holds the governance changes that the node lacks, oldest first. `groups` holds the rosters of
    each group that can sign, including those of its former holders. `certificates` links both to the trust
    anchor. `statements` holds the other nodes' policy statements. `erasures` holds the completed Erase
    requests that precede one of the changes.
    """

    NAME = "answer"

    certificates: _Certificates
    decrees: Annotated[tuple[DecreeDocuments, ...], several(DecreeDocuments, _MAX_DECREES)]
    groups: Annotated[tuple[ShownGroup, ...], several(ShownGroup, MAX_GROUPS)]
    statements: Annotated[tuple[PolicyStatement, ...], Form(_statements)]
    erasures: Annotated[
        tuple[ShownErasure, ...], replace(several(ShownErasure, _MAX_ITEMS), sparse=True)
    ] = ()


@dataclass(frozen=True)
class Beginning(Said):
    """The intent of the KeyGen or Import that gave a vault its key, with its final certificate."""

    NAME = "answer"

    intent: Annotated[str, text(max_length=_MAX_INTENT)]
    certificate: _Certificate


@dataclass(frozen=True)
class Enrolment:
    """The response to an enrolment: the node's organisation ("" for a service signer) and its name on the
    coordinator.
    """

    organisation_id: str
    name: str

    @classmethod
    def parse(cls, value: Json) -> "Enrolment":
        """Parse the response of the enrolment endpoint. Raises WireError."""
        fields = Fields(value, "answer")
        organisation = fields.take("organisation_id")
        name = plain(fields.text("name", max_length=200, empty=True))
        if organisation is None:
            return cls("", name)
        return cls(Fields({"organisation_id": organisation}, "answer").identifier("organisation_id"), name)


def read_introductions(value: Json) -> tuple[Introduction, ...]:
    """Parse other holders' introductions from a response, and skip malformed ones. Raises WireError."""
    return tuple(_good(Introduction, Fields(value, "answer").list("introductions", max_length=_MAX_ITEMS)))


def read_lacking(value: Json) -> tuple[str, ...]:
    """Parse the hex digests of the past requests that the coordinator lacks. Raises WireError."""
    return tuple(each.hex() for each in Fields(value, "answer").hexes("lacking", 32, max_length=_MAX_ITEMS))
