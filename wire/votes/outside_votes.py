"""The people outside the paying group whose approvals a spending tier counts (R42).

The coordinator and the nodes count with this class.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from itertools import islice
from typing import Self

from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest
from wire.policy.approvers import Approver
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import NodeApproval

# An approval names a request by this many bytes of its digest, and its `reason` has room for eleven requests.
_NAME_SIZE, _MAX_NAMES = 20, 11


@dataclass(frozen=True)
class OutsideVoters:
    """The Main holders and the listed approvers who may approve a group's payments, by their ids."""

    holders: Mapping[str, HolderCard]
    approvers: Mapping[str, Approver]

    @classmethod
    def of(cls, policy: VaultPolicy, paying: Manifest, main: Manifest | None) -> Self:
        """Return the voters on payments of the group `paying`. Without `main`, no Main holder votes."""
        signers = set().union(*map(_list_keys, paying.holders))
        people = (card for card in (main.holders if main else ()) if card.kind != "service")
        outside = (card for card in people if card.node_id not in paying.node_ids)
        return cls(
            {card.node_id: card for card in outside if signers.isdisjoint(_list_keys(card))},
            {each.id: each for each in policy.approvers if signers.isdisjoint(_list_keys(each))},
        )

    @property
    def everybody(self) -> dict[str, HolderCard | Approver]:
        return {**self.holders, **self.approvers}

    def count(self, approved: Collection[str]) -> tuple[str, ...]:
        """Return those of the ids in `approved` that count. A holder who is also listed counts once."""
        holders = {node_id: card for node_id, card in self.holders.items() if node_id in approved}
        used = set().union(*map(_list_keys, holders.values()))
        listed = (each for each in self.approvers.values() if each.id in approved)
        return (*holders, *(each.id for each in listed if used.isdisjoint(_list_keys(each))))


def state_warnings(digests: Iterable[bytes]) -> str:
    """Return the signed `reason` of an approval whose holder was warned that it repeats these requests."""
    names = " ".join(each[:_NAME_SIZE].hex() for each in islice(digests, _MAX_NAMES))
    return names and f"Warned of the same payment in: {names}"


def was_warned_of(approval: NodeApproval, digest: bytes) -> bool:
    """Return whether the approval's holder has also approved this request, and was warned of it."""
    return digest[:_NAME_SIZE].hex() in approval.reason.split()


def _list_keys(owner: HolderCard | Approver) -> set[bytes]:
    return {credential.public_key for credential in owner.credentials}
