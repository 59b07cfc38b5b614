"""The rules for when a node may prepare, activate, adopt, abandon or erase a share set (R26).

These are pure functions of what the node holds and has been shown. The ceremony runner obeys them, and a
model checker (tests/signers/store/tables/test_share_set_model.py) explores everything that lying
participants, crashes and a withholding coordinator can do.

Two sets of one group conflict unless the earlier one has a lower epoch, and only one of them may ever become
final. An `activated` signature cannot be taken back. So a node moves on from a set that it has activated only
if that set is void: a participant has signed that it abandoned the set, and each holder of the set either did
so too or takes part in the new ceremony.

Once a node has activated a later set, it refuses the certificate of an earlier conflicting set. Once it has
adopted a set, it takes no further step for a conflicting one. So honest holders adopt at most one of two
conflicting sets, even if the participant who signed `abandoned` lied.

In a proved vault, the liar could still complete the earlier set, and its entry would then bind all nodes. So
a holder adopts whichever set is completed, but keeps its share of a later one, and adopts that too if it is
completed (`may_adopt_proved`). All holders have activated the sets in the same order, so all of them have the
last one. The model checker does not cover this rule.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from wire.intents.intent import RetiredSets

# The states of a share set on this node. PREPARED: the share is stored and the node has signed `prepared`.
# ACTIVATED: it has all `prepared` signatures and has signed `activated`. FINAL: the set is certified.
# ABANDONED: the node has signed that it will never activate the set, or has restored it without a
# certificate, or a settlement has dropped the certified set. ERASED: only the certificate is left. Nodes
# exchange these values in round 0, and released nodes accept no other, which is why a dropped set has no
# state of its own.
PREPARED, ACTIVATED, FINAL, ABANDONED, ERASED = "prepared", "activated", "final", "abandoned", "erased"


@dataclass(frozen=True)
class HeldShareSet:
    """The facts about one of this node's share sets that the rules need.

    `digest` and `session_id` (hex) name the request and the ceremony that created the set. `base` is the
    certificate hash of the set that dealt it, and is empty for a KeyGen. `number` gives the order in which
    this node prepared its sets.
    """

    group_id: str
    epoch: int
    digest: str
    attempt: int
    session_id: str
    base: bytes
    state: str
    number: int


@dataclass(frozen=True)
class CeremonyRoster:
    """The node ids of a ceremony: all participants, and those of them who receive shares of the new set."""

    participants: frozenset[str]
    holders: frozenset[str]


def conflicting(held: Iterable[HeldShareSet], group_id: str, epoch: int) -> tuple[HeldShareSet, ...]:
    """Return the group's sets that conflict with a new set of this epoch: those of this epoch or later."""
    return tuple(
        share_set for share_set in held if share_set.group_id == group_id and share_set.epoch >= epoch
    )


def is_superseded(held: Iterable[HeldShareSet], group_id: str, epoch: int) -> bool:
    """Return whether the group already has a certified set of this epoch or a later one."""
    return any(share_set.state in (FINAL, ERASED) for share_set in conflicting(held, group_id, epoch))


def may_start(held: Collection[HeldShareSet], group_id: str, epoch: int, *, fresh: bool) -> bool:
    """Return whether the node may send the first message of a ceremony, once it has abandoned the sets of
    `to_abandon`.

    `fresh` is true for a KeyGen or an Import. Their activated sets can never become void, so a new group is
    needed.
    """
    if is_superseded(held, group_id, epoch):
        return False
    return not (fresh and must_be_void(held, group_id, epoch))


def to_abandon(held: Iterable[HeldShareSet], group_id: str, epoch: int) -> tuple[HeldShareSet, ...]:
    """Return the sets to abandon durably before the node starts a ceremony or adopts a certificate."""
    return tuple(share_set for share_set in conflicting(held, group_id, epoch) if share_set.state == PREPARED)


def must_be_void(held: Iterable[HeldShareSet], group_id: str, epoch: int) -> tuple[HeldShareSet, ...]:
    """Return the activated sets that round 0 must prove void before the node continues a new ceremony."""
    return tuple(
        share_set for share_set in conflicting(held, group_id, epoch) if share_set.state == ACTIVATED
    )


def is_void(roster: CeremonyRoster, joining: Collection[str], abandoned_by: Collection[str]) -> bool:
    """Return whether an activated set is void, so that the node need not wait for its certificate.

    `roster` is the roster of the set's ceremony, `joining` holds the participants of the new ceremony, and
    `abandoned_by` holds the nodes that are known to have signed that they abandoned the set.
    """
    if not roster.participants.intersection(abandoned_by):
        return False
    return roster.holders <= {*joining, *abandoned_by}


def may_prepare(held: Collection[HeldShareSet], group_id: str, epoch: int, void: Collection[str]) -> bool:
    """Return whether the node may store its new share and sign `prepared`. `void` holds the session ids of
    void sets.
    """
    if is_superseded(held, group_id, epoch) or to_abandon(held, group_id, epoch):
        return False
    return all(share_set.session_id in void for share_set in must_be_void(held, group_id, epoch))


def may_activate(held: Collection[HeldShareSet], session_id: str) -> bool:
    """Return whether the node may sign `activated`, now that it has all `prepared` signatures."""
    candidate = of_session(held, session_id)
    if candidate is None or candidate.state != PREPARED:
        return False
    return not is_superseded(held, candidate.group_id, candidate.epoch)


def may_adopt(held: Collection[HeldShareSet], session_id: str) -> bool:
    """Return whether the node may make a set final, given its valid final certificate."""
    candidate = of_session(held, session_id)
    if candidate is None or candidate.state not in (PREPARED, ACTIVATED):
        return False
    if is_superseded(held, candidate.group_id, candidate.epoch):
        return False
    later = (
        share_set
        for share_set in conflicting(held, candidate.group_id, candidate.epoch)
        if share_set.number > candidate.number
    )
    return all(share_set.state != ACTIVATED for share_set in later)


def may_adopt_proved(held: Collection[HeldShareSet], session_id: str) -> bool:
    """Return whether the node may make a set of a proved vault final: unless it has adopted a later one."""
    candidate = of_session(held, session_id)
    if candidate is None or candidate.state not in (PREPARED, ACTIVATED):
        return False
    final = (
        each
        for each in conflicting(held, candidate.group_id, candidate.epoch)
        if each.state in (FINAL, ERASED)
    )
    return all((each.epoch, each.number) < (candidate.epoch, candidate.number) for each in final)


def newest(held: Iterable[HeldShareSet], group_id: str) -> HeldShareSet | None:
    """Return the group's newest final set on this node, which is the one that it signs with, or None."""
    final = [share_set for share_set in held if share_set.group_id == group_id and share_set.state == FINAL]
    return max(final, key=lambda share_set: (share_set.epoch, share_set.attempt), default=None)


def to_erase(
    held: Iterable[HeldShareSet], group_id: str, epoch: int, session_id: str, retires: Iterable[RetiredSets]
) -> tuple[HeldShareSet, ...]:
    """Return the sets that a new final set makes obsolete, and whose shares must be erased.

    `group_id`, `epoch` and `session_id` come from the new set's verified certificate. Obsolete are only the
    sets that its intent lists in `retires`, and the leftovers of failed attempts for the same group up to its
    epoch.
    """
    retired = {share_set.group_id: share_set.epoch for share_set in retires}

    def is_obsolete(share_set: HeldShareSet) -> bool:
        if share_set.group_id == group_id and (
            share_set.epoch > epoch or (share_set.epoch == epoch and share_set.state == FINAL)
        ):
            return False
        left_over = share_set.group_id == group_id and share_set.state != FINAL
        return left_over or share_set.epoch <= retired.get(share_set.group_id, 0)

    others = (
        share_set for share_set in held if share_set.session_id != session_id and share_set.state != ERASED
    )
    return tuple(filter(is_obsolete, others))


def of_session(held: Iterable[HeldShareSet], session_id: str) -> HeldShareSet | None:
    """Return the set that the ceremony `session_id` created, or None."""
    return next((share_set for share_set in held if share_set.session_id == session_id), None)
