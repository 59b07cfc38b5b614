"""The vault's true history: what has happened, whether or not the coordinator has told any node of it.

Like the model, this module imports nothing from the product.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from tests.signers.hostile.facts import SERVICE, Dealing, Erase, Request, RoleChange, ShareSet


@dataclass(eq=False)
class Truth:
    """The vault's `first` share sets, and the requests that have taken effect since (see history.py)."""

    first: tuple[ShareSet, ...]
    effective: list[Request] = field(default_factory=list)

    @property
    def sets(self) -> list[ShareSet]:
        return [*self.first, *(each.target for each in self.effective if isinstance(each, Dealing))]

    def is_live(self, shares: ShareSet) -> bool:
        return not any(ends(each, shares) for each in self.effective)

    @property
    def former_holders(self) -> set[str]:
        """The people who have had a share and are in no live set. The attacker has their identity keys."""
        return _list_people(self.sets) - _list_people(filter(self.is_live, self.sets))

    @property
    def revoked(self) -> set[str]:
        return {name for each in self.effective if isinstance(each, Dealing) for name in each.revokes}


def ends(request: Request, shares: ShareSet) -> bool:
    """Return whether a request that takes effect replaces, retires or erases the share set."""
    match request:
        case Dealing(replaced=ShareSet() as old):
            return old.group == shares.group and (request.moves_main or old.epoch >= shares.epoch)
        case RoleChange():
            return request.retires_main and request.source.group == shares.group
        case Erase():
            return request.target.group == shares.group
    return False


def moves_main(request: Request) -> bool:
    return isinstance(request, RoleChange) or (isinstance(request, Dealing) and request.moves_main)


def shows_later_set(entry: Request, shares: ShareSet) -> bool:
    """Return whether the share proofs of an entry show that the set's group has had newer shares."""
    proved = [entry.source, *([entry.target] if isinstance(entry, Dealing | RoleChange) else [])]
    return any(each.group == shares.group and each.epoch > shares.epoch for each in proved)


def _list_people(sets: Iterable[ShareSet]) -> set[str]:
    return {name for each in sets for name in each.members} - {SERVICE}
