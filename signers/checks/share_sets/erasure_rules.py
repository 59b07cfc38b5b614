"""The node's one decision on erasing a share of a vault: a pure function of what the node knows (R26)."""

from dataclasses import dataclass
from enum import Enum

# An old share is a risk too, so the holder is alerted when it stays this long after its grace period.
OVERDUE_MS = 7 * 24 * 3600 * 1000


class Reason(Enum):
    """A reason to keep a share. Each value continues the sentence "The share is kept, because"."""

    NOT_RETIRED = "no verified request has retired it"
    GRACE = "its grace period has not ended"
    CONFLICT = "the vault's history has a conflict, whose settlement may need it"
    UNCONFIRMED = "too few of the new holders have stated that their shares have reached them"
    UNSAVED = "too few holders of the new shares have signed that they saved a backup"
    RESTORED = "your node was restored, and may have forgotten a change that makes the share necessary"
    PAUSED = "you have paused erasures"
    FROZEN = "you have frozen the vault"


# After a theft, the holder can end these reasons, and no others.
HOLDER_CAN_END = frozenset({Reason.UNSAVED, Reason.RESTORED, Reason.PAUSED, Reason.FROZEN})


@dataclass(frozen=True)
class Successor:
    """What replaces a share: the group's newest set, or Main's for the last set of an ended group.

    `people` are its holders other than service signers. `informed` are the nodes that have signed that they
    know the set, and `saved` those that have signed that they have a backup of their share. Nodes make no
    statement that they know a Recovery group's set.
    """

    threshold: int
    people: frozenset[str]
    informed: frozenset[str] = frozenset()
    saved: frozenset[str] = frozenset()
    is_recovery_group: bool = False

    def has_enough(self, node_ids: frozenset[str]) -> bool:
        return len(self.people & node_ids) >= min(self.threshold, len(self.people))

    @property
    def is_saved(self) -> bool:
        """Return whether the backups recover the key, with as few service signers among them as possible."""
        return self.has_enough(self.saved) and len(self.saved) >= self.threshold


@dataclass(frozen=True)
class ErasureFacts:
    """What decides about one share. Times are in Unix milliseconds, and 0 stands for none.

    `own_freeze` is the time of the holder's own active freeze. For each time that the holder has released
    the share after a theft, `releases` has the value that `own_freeze` had then. `holders` are those of the
    share's own set. `is_restored` means that the share has come through a restore, and that the node has not
    adopted a newer share of its group or of the Main group since.
    """

    now: int
    erase_at: int = 0
    holders: frozenset[str] = frozenset()
    has_conflict: bool = False
    is_proved: bool = False
    successor: Successor | None = None
    is_paused: bool = False
    own_freeze: int = 0
    releases: frozenset[int] = frozenset()
    is_restored: bool = False


def list_reasons_to_keep(known: ErasureFacts) -> list[Reason]:
    """Return every reason to keep the share. The node erases it exactly if there is none."""
    new = known.successor
    applies = {
        Reason.NOT_RETIRED: not known.erase_at,
        Reason.GRACE: known.now < known.erase_at,
        Reason.CONFLICT: known.has_conflict,
        # The coordinator can tell joining holders that the request failed, and they may then discard their
        # nodes.
        Reason.UNCONFIRMED: new
        and not new.is_recovery_group
        and not new.has_enough(new.informed | known.holders),
        Reason.UNSAVED: known.is_proved and not known.releases and not (new and new.is_saved),
        Reason.RESTORED: known.is_restored,
        Reason.PAUSED: known.is_paused,
        Reason.FROZEN: known.own_freeze and known.own_freeze not in known.releases,
    }
    return [reason for reason in Reason if applies[reason]]
