"""Group pairing: the list that holders confirm on one call, and its short code (R37).

The code is a short authentication string with hash commitments, as in ZRTP (RFC 6189, section 4.4.1.1), for
any number of parties. docs/specification/protocol.md has the rounds and the security argument.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Hash, Id, OptionalHash, Record, integer, list_of, text
from wire.holders import holder_card
from wire.holders.holder_card import NODE_KINDS
from wire.holders.manifest import MAX_PARTICIPANTS, ROLES

CODE_DIGITS = 12
MAX_PROPOSALS = 20
MAX_VAULT_NAME = 30
MAX_PAIRED_VAULTS = 500


@dataclass(frozen=True)
class PairingEntry(Record):
    """A node in the list. `name` is the coordinator's claim, and `receives` is false if it only deals."""

    name: Annotated[str, text(max_length=120)]
    signing_key: Hash
    encryption_key: Hash
    kind: Annotated[str, text(choices=NODE_KINDS)]
    receives: bool

    @property
    def node_id(self) -> str:
        return holder_card.node_id(self.signing_key, self.encryption_key)

    @property
    def is_person(self) -> bool:
        return self.kind != "service"


@dataclass(frozen=True)
class ListedVault(Record):
    """A vault and the coordinator's name for it. The fingerprint is empty if the vault has no key yet."""

    vault_id: Id
    vault_name: Annotated[str, text(max_length=MAX_VAULT_NAME)]
    vault_fingerprint: OptionalHash


_MORE_VAULTS = replace(list_of(ListedVault, MAX_PAIRED_VAULTS - 1), sparse=True)


@dataclass(frozen=True)
class PairingProposal(Record):
    """A proposed group with its dealers, as the coordinator shows it to one node.

    `vault_fingerprint` identifies the vault's trust anchor, and is empty if the vault has no key yet.
    `more_vaults` has the other vaults in which the same group is proposed.
    """

    NAME, VERSION = "proposal", 1

    vault_id: Id
    vault_name: Annotated[str, text(max_length=MAX_VAULT_NAME)]
    vault_fingerprint: OptionalHash
    role: Annotated[str, text(choices=ROLES)]
    threshold: Annotated[int, integer(low=2)]
    entries: Annotated[tuple[PairingEntry, ...], list_of(PairingEntry, MAX_PARTICIPANTS)]
    more_vaults: Annotated[tuple[ListedVault, ...], _MORE_VAULTS] = ()

    @property
    def vaults(self) -> tuple[ListedVault, ...]:
        return ListedVault(self.vault_id, self.vault_name, self.vault_fingerprint), *self.more_vaults

    @property
    def people(self) -> tuple[PairingEntry, ...]:
        """Return the entries whose holders join the call. Only their nodes take part in the rounds."""
        return tuple(entry for entry in self.entries if entry.is_person)

    def hash(self) -> bytes:
        return tagged_hash("quorate/pairing-proposal/v1", self.encode())

    def commitment(self, node_id: str, nonce: bytes) -> bytes:
        """Return a node's commitment to its nonce, which is useless for another node or another list."""
        return tagged_hash("quorate/pairing-commitment/v1", self.hash(), node_id.encode(), nonce)

    def code(self, nonces: Sequence[bytes]) -> str:
        """Return the code that holders read out. `nonces` are in the order of `people`."""
        number = int.from_bytes(tagged_hash("quorate/pairing-code/v1", self.hash(), *nonces))
        digits = str(number % 10**CODE_DIGITS).zfill(CODE_DIGITS)
        return " ".join(digits[start : start + 4] for start in range(0, CODE_DIGITS, 4))

    def check(self, fields: FieldReader) -> None:
        if len({vault.vault_id for vault in self.vaults}) != len(self.vaults):
            raise WireError(fields.path("more_vaults"), "must not have the same vault twice")
        if len({bool(vault.vault_fingerprint) for vault in self.vaults}) > 1:
            raise WireError(fields.path("more_vaults"), "must not mix new and existing vaults")
        for name in ("name", "signing_key", "encryption_key"):
            if len({getattr(entry, name) for entry in self.entries}) != len(self.entries):
                raise WireError(fields.path("entries"), f"must not have the same {name} twice")


@dataclass(frozen=True)
class PairingMessage(Record):
    """What one node has sent in a run so far. A value that it has not sent yet is empty."""

    commitment: OptionalHash = b""
    nonce: OptionalHash = b""
