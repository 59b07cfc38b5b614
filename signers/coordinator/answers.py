"""What the coordinator answers, read field by field: it is only a messenger, and may be a hostile one."""

from base64 import b64decode, b64encode
from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Annotated, Any, ClassVar, TypeVar

from mpc.certificate import MAX_CERTIFICATE_BYTES
from signers.errors import plain
from wire.canonical import Json, canonical_bytes
from wire.checkpoint import MAX_LINKS, Checkpoint
from wire.fields import Fields, WireError
from wire.freeze import Freeze
from wire.identity import HolderCard
from wire.intent import intent_digest
from wire.introduction import Introduction
from wire.manifest import MAX_PARTICIPANTS
from wire.node_request import MAX_PEERS
from wire.passkey import PasskeyApproval
from wire.policy import VaultPolicy
from wire.policy_statement import MAX_GROUPS, PolicyStatement
from wire.record import Form, Hash, HexHash, Record, integer, several, text, texts
from wire.signed_request import SignedRequest

R = TypeVar("R", bound=Record)
# A manifest of 100 holders has about 60 kB, and with four passkeys each ten times as much.
# An intent may hold 96 KiB of messages to sign, in hex.
_MAX_MANIFEST, _MAX_INTENT = 1 << 20, 1 << 19
_MAX_ITEMS = 4096
# Of one request. Sites of 0.1.0 send a vault's whole history each time: forty years of a Refresh a day.
_MAX_CERTIFICATES, _MAX_DECREES = 1 << 14, 1 << 12


class Said(Record):
    """Fields of a newer coordinator are passed over: nothing here is signed or trusted."""

    LOOSE: ClassVar[bool] = True


def _shown(**rules: Any) -> Form:
    """Text for the operator's eyes."""
    return Form(lambda fields, name: plain(fields.text(name, **rules)))


def _base64(value: Json) -> bytes:
    """Empty for what is no base64, which then fails as what it should be."""
    if not isinstance(value, str):
        return b""
    try:
        return b64decode(value, validate=True)
    except ValueError:
        return b""


def _certificate(value: Json) -> bytes:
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
    """A checkpoint and the digests of the rows since the one that the node has, 32 bytes each."""

    checkpoint: Checkpoint
    digests: Annotated[
        tuple[bytes, ...], Form(lambda fields, name: fields.hexes(name, 32, max_length=MAX_LINKS))
    ]


@dataclass(frozen=True)
class Peer:
    """A node that the coordinator calls `name`; only the card's keys are more than its word (R4)."""

    name: str
    card: HolderCard

    @classmethod
    def read_all(cls, value: Json) -> "list[Peer]":
        """Raises WireError."""
        fields = Fields(value, "answer")
        found = [
            cls(plain(each.text("name", max_length=100)), HolderCard.from_json(each.take("holder_card")))
            for each in fields.objects("peers", max_length=MAX_PEERS)
        ]
        fields.end()
        return found


@dataclass(frozen=True)
class _Texts(Said):
    """The canonical JSON of a request, "" where there is none, and the decisions about it."""

    intent: Annotated[str, text(max_length=_MAX_INTENT)]
    manifest: Annotated[str, text(max_length=_MAX_MANIFEST)]
    source_manifest: Annotated[str, text(max_length=_MAX_MANIFEST, empty=True)]
    policy: Annotated[str, text(max_length=VaultPolicy.MAX_BYTES)]
    new_policy: Annotated[str, text(max_length=VaultPolicy.MAX_BYTES, empty=True)]
    decisions: Annotated[tuple[Json, ...], Form(lambda fields, name: tuple(fields.list(name)), list)] = ()

    @cached_property
    def digest(self) -> str:
        """Of the intent's text, in hex, whether it parses or not."""
        return intent_digest(self.intent.encode()).hex()


@dataclass(frozen=True)
class DecreeDocuments(_Texts):
    """A request of the vault that changed what nodes must know of it.

    certificate: the encoded final one of a Recovery into another group, the proof of an Erase, else empty.
    """

    certificate: _Certificate = b""


@dataclass(frozen=True)
class Documents(_Texts):
    """Everything that a node needs to judge a request.

    certificates: encoded, for the walk to the anchor; decrees: the oldest first; signed_request: the API
    client's (wire.signed_request), "" for none.
    """

    certificates: _Certificates = ()
    decrees: Annotated[tuple[DecreeDocuments, ...], several(DecreeDocuments, _MAX_DECREES)] = ()
    signed_request: Annotated[str, replace(text(max_length=SignedRequest.MAX_BYTES), sparse=True)] = ""

    def as_decree(self) -> DecreeDocuments:
        """The request alone, as others are shown it once it is over."""
        return DecreeDocuments(**{name: getattr(self, name) for name in _Texts.__annotations__})

    def proofs(self) -> str:
        """Certificates and decrees as one canonical JSON text, to keep beside the others; "" for none."""
        if not self.certificates and not self.decrees:
            return ""
        said = self.to_json()
        return canonical_bytes({name: said[name] for name in ("certificates", "decrees")}).decode()


@dataclass(frozen=True)
class PresentedRequest(Said):
    """An open request."""

    documents: Documents


@dataclass(frozen=True)
class Closed(Said):
    """A request that is over."""

    digest: HexHash
    state: Annotated[str, _shown(max_length=32)]


@dataclass(frozen=True)
class Start(Said):
    """A ceremony to join. session_id: hex; dealers: node ids of who deals or signs, none for KeyGen."""

    session_id: HexHash
    attempt: Annotated[int, integer()]
    dealers: Annotated[tuple[str, ...], texts(max_length=MAX_PARTICIPANTS)]
    documents: Documents


@dataclass(frozen=True)
class RoundMessages(Said):
    """The envelopes of one round."""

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
    """A ceremony that is over; certificate: encoded, or empty."""

    session_id: HexHash
    state: Annotated[str, _shown(max_length=32)]
    reason: Annotated[str, _shown(max_length=2000, empty=True)]
    certificate: _Certificate


@dataclass(frozen=True)
class ItemError(Said):
    """An item of the call that was not taken, e.g. "messages[0]"."""

    item: Annotated[str, text(max_length=64)]
    code: Annotated[str, _shown(max_length=64)]
    message: Annotated[str, _shown(max_length=2000, empty=True)]


def _good(of: type[R], items: Iterable[Json]) -> list[R]:
    """Those that parse."""
    found = []
    for item in items:
        try:
            found.append(of.from_json(item))
        except WireError:
            continue
    return found


def _passkeys(fields: Fields, name: str) -> tuple[PasskeyApproval, ...]:
    return tuple(_good(PasskeyApproval, fields.list(name, max_length=_MAX_ITEMS)))


@dataclass(frozen=True)
class GivenCode(Said):
    """What the holder typed on the coordinator's page (R33)."""

    digest: HexHash
    code: Annotated[str, text(max_length=16)]


@dataclass(frozen=True)
class ShownFreeze(Said):
    """A holder's word, and the certificates that lead to a set of which it has a share."""

    freeze: Freeze
    certificates: _Certificates


@dataclass(frozen=True)
class ShownErasure(Said):
    """A completed Erase with its approvals, and the Main group's proof that it can use the key."""

    documents: Documents
    proof: Annotated[bytes, Form(lambda fields, name: _base64(fields.take(name)), _written)]

    def as_history(self) -> DecreeDocuments:
        """Return the Erase in the form in which a node keeps past requests."""
        return replace(self.documents.as_decree(), certificate=self.proof)


@dataclass(frozen=True)
class Answer(Said):
    """The answer to one sync call."""

    NAME = "answer"

    requests: Annotated[tuple[PresentedRequest, ...], several(PresentedRequest, _MAX_ITEMS)] = ()
    closed: Annotated[tuple[Closed, ...], several(Closed, _MAX_ITEMS)] = ()
    starts: Annotated[tuple[Start, ...], several(Start, _MAX_ITEMS)] = ()
    messages: Annotated[tuple[RoundMessages, ...], several(RoundMessages, _MAX_ITEMS)] = ()
    aborts: Annotated[tuple[PeerAbort, ...], several(PeerAbort, _MAX_ITEMS)] = ()
    ended: Annotated[tuple[Ended, ...], several(Ended, _MAX_ITEMS)] = ()
    # Final certificates of the newest sets of groups in which this node is or was a member (R30).
    certificates: _Certificates = ()
    # Votes of passkeys of this node's own holder. What does not parse is passed over.
    passkeys: Annotated[tuple[PasskeyApproval, ...], Form(_passkeys)] = ()
    # Sites of 0.1.0 know none.
    codes: Annotated[tuple[GivenCode, ...], replace(several(GivenCode, _MAX_ITEMS), sparse=True)] = ()
    freezes: Annotated[tuple[ShownFreeze, ...], replace(several(ShownFreeze, _MAX_ITEMS), sparse=True)] = ()
    # Ids of vaults with governance changes or policy statements that this node has not fetched.
    policy_news: Annotated[tuple[str, ...], replace(texts(max_length=_MAX_ITEMS), sparse=True)] = ()
    erasures: Annotated[
        tuple[ShownErasure, ...], replace(several(ShownErasure, _MAX_ITEMS), sparse=True)
    ] = ()
    errors: Annotated[tuple[ItemError, ...], several(ItemError, _MAX_ITEMS)] = ()
    # The next checkpoint of the coordinator's audit log.
    audit: ShownCheckpoint | None = None


@dataclass(frozen=True)
class News(Answer):
    """A line of the stream, or what came of items: only what there is.

    look: there is more than this says, for `sync` to find.
    """

    DEFAULTS: ClassVar[bool] = True

    look: Annotated[bool, Form(Fields.boolean)] = False


@dataclass(frozen=True)
class ShownGroup(Said):
    """The roster of a share set."""

    manifest: Annotated[str, text(max_length=_MAX_MANIFEST)]
    certificate_hash: Hash


def _statements(fields: Fields, name: str) -> tuple[PolicyStatement, ...]:
    return tuple(_good(PolicyStatement, fields.list(name, max_length=_MAX_ITEMS)))


@dataclass(frozen=True)
class PolicyNews(Said):
    """The response to a policy statement.

    decrees: the governance changes that the node lacks, the oldest first; groups: each group that can sign,
    with its former holders; certificates: lead from both to the trust anchor; statements: of the other nodes;
    erasures: completed Erase requests that precede one of the changes.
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
    """The KeyGen or Import that gave a vault its key, and its final certificate."""

    NAME = "answer"

    intent: Annotated[str, text(max_length=_MAX_INTENT)]
    certificate: _Certificate


@dataclass(frozen=True)
class Enrolment:
    """organisation_id: "" for a node of the service itself; name: what the coordinator calls the node."""

    organisation_id: str
    name: str

    @classmethod
    def parse(cls, value: Json) -> "Enrolment":
        """Raises WireError."""
        fields = Fields(value, "answer")
        organisation = fields.take("organisation_id")
        name = plain(fields.text("name", max_length=200, empty=True))
        if organisation is None:
            return cls("", name)
        return cls(Fields({"organisation_id": organisation}, "answer").identifier("organisation_id"), name)


def read_introductions(value: Json) -> tuple[Introduction, ...]:
    """What others say of nodes. Raises WireError."""
    return tuple(_good(Introduction, Fields(value, "answer").list("introductions", max_length=_MAX_ITEMS)))


def read_lacking(value: Json) -> tuple[str, ...]:
    """The digests of past requests that the coordinator lacks, in hex. Raises WireError."""
    return tuple(each.hex() for each in Fields(value, "answer").hexes("lacking", 32, max_length=_MAX_ITEMS))
