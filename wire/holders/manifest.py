"""The manifest: the signed roster of one key share holder group (R7)."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Id, Positive, Record, text
from wire.holders.holder_card import HolderCard

ROLES = ("main", "signing", "recovery")
MAX_PARTICIPANTS = 100
_TAG = "quorate/manifest/v1"
UUID_PATTERN = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


def derive_group_id(vault_id: str, role: str, node_ids: Iterable[str], salt: str) -> str:
    """Return the UUID of a new group. `salt` is its first three hex digits (R36).

    The id shows the vault and the role, and commits to the first holders, so other holders cannot get it.
    """
    digits = salt + tagged_hash("quorate/group-id/v1", *map(str.encode, (vault_id, salt, *node_ids))).hex()
    variant = f"{8 + ROLES.index(role):x}"
    return f"{digits[:8]}-{digits[8:12]}-4{digits[12:15]}-{variant}{digits[15:18]}-{_vault_digits(vault_id)}"


def is_bound_group_id(vault_id: str, group_id: str) -> bool:
    """Return whether every coordinator can store this id, because it is a UUID that names the vault."""
    return bool(UUID_PATTERN.fullmatch(group_id)) and group_id[24:] == _vault_digits(vault_id)


def has_derived_id(first: Manifest) -> bool:
    """Return whether a group's id is derived from this roster, which must be its first."""
    return first.group_id == derive_group_id(first.vault_id, first.role, first.node_ids, first.group_id[:3])


def _vault_digits(vault_id: str) -> str:
    return vault_id.replace("-", "")[:12]


def _parse_holders(fields: FieldReader, name: str) -> tuple[HolderCard, ...]:
    cards = []
    for index, entry in enumerate(fields.list(name, max_length=MAX_PARTICIPANTS), start=1):
        path = f"{fields.path(name)}[{index - 1}]"
        if not isinstance(entry, dict) or type(entry.get("index")) is not int or entry["index"] != index:
            raise WireError(f"{path}.index", f"must be {index}")
        cards.append(HolderCard.from_json({key: entry[key] for key in entry if key != "index"}, path))
    return tuple(cards)


_HOLDERS = Codec(
    _parse_holders, lambda cards: [{"index": i, **card.to_json()} for i, card in enumerate(cards, start=1)]
)


@dataclass(frozen=True)
class Manifest(Record):
    """The roster of a group, with its threshold, role and epoch.

    `holders` are the cards in index order. The holder at position i has the index i + 1.
    """

    NAME, VERSION = "manifest", 1

    organisation_id: Id
    vault_id: Id
    group_id: Id
    role: Annotated[str, text(choices=ROLES)]
    epoch: Positive
    threshold: Positive
    holders: Annotated[tuple[HolderCard, ...], _HOLDERS]

    @property
    def participants(self) -> int:
        return len(self.holders)

    @cached_property
    def node_ids(self) -> tuple[str, ...]:
        return tuple(card.node_id for card in self.holders)

    def index_of(self, node_id: str) -> int:
        """Return the 1-based index of a holder. Raises `KeyError` if the node is not a holder."""
        for index, card in enumerate(self.holders, start=1):
            if card.node_id == node_id:
                return index
        raise KeyError(node_id)

    def card_of(self, node_id: str) -> HolderCard:
        return self.holders[self.index_of(node_id) - 1]

    def count_service_signers(self) -> int:
        """Return how many of the holders are service signers (R1)."""
        return sum(card.kind == "service" for card in self.holders)

    def to_json(self) -> dict[str, Json]:
        return {**super().to_json(), "participants": self.participants}

    def hash(self) -> bytes:
        """Return the 32-byte hash by which an intent refers to this manifest."""
        return self._hash

    @cached_property
    def _hash(self) -> bytes:
        return tagged_hash(_TAG, self.encode())

    @classmethod
    def from_fields(cls, fields: FieldReader) -> Manifest:
        participants = fields.integer("participants", low=1, high=MAX_PARTICIPANTS)
        manifest = super().from_fields(fields)
        if manifest.participants != participants:
            raise WireError(fields.path("holders"), f"must have exactly {participants} entries")
        if manifest.threshold > participants:
            raise WireError(fields.path("threshold"), f"must be between 1 and {participants}")
        check_distinct(manifest.holders)
        return manifest


def check_distinct(holders: tuple[HolderCard, ...]) -> None:
    """Raise `WireError` if two holders share an identity key or a passkey (R7)."""
    for name in ("node_id", "signing_key", "encryption_key"):
        if len({getattr(card, name) for card in holders}) != len(holders):
            raise WireError("manifest.holders", f"two holders have the same {name}")
    credentials = [credential for card in holders for credential in card.credentials]
    for name in ("id", "public_key"):
        if len({getattr(credential, name) for credential in credentials}) != len(credentials):
            raise WireError("manifest.holders", f"two passkeys have the same {name}")
