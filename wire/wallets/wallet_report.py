"""The reports from which the coordinator fills its copy of the wallet signer's records."""

from dataclasses import dataclass
from typing import Annotated

from mpc.certificate import MAX_CERTIFICATE_BYTES
from wire.codec.record import Codec, HexHash, Id, Record, data, integer, list_of, text, texts
from wire.wallets.wallet_state import SignedText, Text

STATES_PATH, COPIES_PATH = "/node/v1/wallets/states", "/node/v1/wallets/copies"
MAX_REPORTS = 16
# The coordinator asks for this many copies of backup files at a time. A copy has at most MAX_COPY characters.
MAX_WANTED, MAX_COPY = 1000, 192 * 1024
MAX_LISTED_SETS = 64
STORE_OK, STORE_DOWN, NO_STORE = "ok", "down", "none"
# A token's claims travel in hex, because canonical JSON has only text in Unicode normal form C.
_CLAIM = Codec(
    lambda fields, name: fields.data(name, high=4096).decode(errors="replace"),
    lambda claim: claim.encode().hex(),
)
_Sealed = Annotated[str, text(max_length=MAX_COPY, empty=True)]


@dataclass(frozen=True)
class ListedSet(Record):
    hash: HexHash
    id: Id


@dataclass(frozen=True)
class Listing(Record):
    """What the coordinator has said about a wallet without a state. The signer keeps it for a refill."""

    chain: Annotated[str, text(max_length=64)]
    address_type: Annotated[str, text(max_length=32, empty=True)]
    imported: bool
    sets: Annotated[tuple[ListedSet, ...], list_of(ListedSet, MAX_LISTED_SETS)] = ()


@dataclass(frozen=True)
class WalletReport(Record):
    """One wallet at the signer. The fields after `state` describe a wallet that has no state."""

    environment_id: Id
    wallet_id: Id
    issuer: Annotated[str, _CLAIM]
    subject: Annotated[str, _CLAIM]
    revision: Annotated[int, integer()]
    state: SignedText
    listing: Listing | None = None
    exported: bool = False
    certificate: Annotated[bytes, data(high=MAX_CERTIFICATE_BYTES)] = b""
    server_ids: Annotated[tuple[str, ...], texts()] = ()


@dataclass(frozen=True)
class CopyRequest(Record):
    """The signer's copy of a wallet's backup files, with the revision and the active set of its record.

    Before a dealing is committed, `room_id` names its room, and `new_files` the hashes of its files.
    Before an activation under rules 1, `new_set` is the hash of the set. `interim` is a copy that the signer
    has put on its disk while its second store was down.
    """

    wallet_id: Id
    revision: Annotated[int, integer()]
    share_set: Text
    sealed: _Sealed
    room_id: Text = ""
    new_files: Annotated[tuple[str, ...], texts(max_length=2)] = ()
    new_set: Text = ""
    interim: _Sealed = ""


@dataclass(frozen=True)
class CopyResponse(Record):
    """The copy that replaces the signer's, or "". `is_missing` means that the new files were lost."""

    sealed: _Sealed = ""
    is_missing: bool = False
