"""Retry planning: whether a failed ceremony gets another attempt, and who deals or signs in it (R20, R21).

Blame only steers this choice. Nodes that were proved guilty are always left out, and unreliable nodes are
left out while enough others remain. Target holders that would receive shares can never be left out.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace

from django.utils import timezone

from tss.documents import parse_intent, parse_manifest
from tss.models import Ceremony, CeremonyState, Decision, TssRequest
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.vote_tally import get_holder_decisions, list_unproved
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS, choose_dealers

# Further attempts need a manual retry, because an operator may know what is wrong with the nodes.
MAX_AUTOMATIC_ATTEMPTS = 3


@dataclass(frozen=True)
class AttemptFailure:
    """The nodes that one failed attempt blamed.

    `proven` is true if their own signed messages prove the fault. Otherwise `accuser` is the node that
    accused them, or "" if they were silent. `offline` is true if the attempt failed only because nodes went
    offline, for which nobody is blamed.
    """

    node_ids: tuple[str, ...]
    proven: bool = False
    accuser: str = ""
    offline: bool = False


@dataclass(frozen=True)
class BlameHistory:
    """The node ids that all attempts of a request have blamed so far.

    `guilty` nodes were convicted by their own signed messages. `unreliable` nodes were silent or accused
    without proof. `failed_together` has sets of signers that failed together, where the faulty signer is
    unknown.
    """

    guilty: frozenset[str] = frozenset()
    unreliable: frozenset[str] = frozenset()
    failed_together: frozenset[frozenset[str]] = frozenset()

    @property
    def all_blamed(self) -> frozenset[str]:
        return self.guilty.union(self.unreliable, *self.failed_together)

    def with_failure(self, ceremony: Ceremony, failure: AttemptFailure) -> BlameHistory:
        """Return a copy that includes the blame of one more failed attempt."""
        accused = frozenset(failure.node_ids)
        if failure.proven:
            return replace(self, guilty=self.guilty | accused, unreliable=self.unreliable - accused)
        is_signing = not ceremony.changes_shares
        # Either the accuser or the accused is at fault, so the two do not sign together again. This does not
        # help in a ceremony that creates shares, where the accuser takes part again whoever deals.
        if is_signing and failure.accuser:
            return replace(self, failed_together=self.failed_together | {accused | {failure.accuser}})
        if is_signing and not accused:
            return replace(self, failed_together=self.failed_together | {frozenset(ceremony.dealers)})
        return replace(self, unreliable=(self.unreliable | accused) - self.guilty)


@dataclass(frozen=True)
class NextAttempt:
    """The options after a failed attempt.

    `retryable` is true if another attempt can help, and `automatic` if it is safe to start it without an
    operator. `leaves_out` has the previous dealers or signers that the next attempt would not use.
    """

    retryable: bool
    automatic: bool = False
    leaves_out: frozenset[str] = frozenset()


def collect_blame(ceremonies: Collection[Ceremony]) -> BlameHistory:
    """Return the combined blame of the failed and stalled ceremonies among `ceremonies`."""
    blamed = BlameHistory()
    for ceremony in ceremonies:
        if ceremony.state in (CeremonyState.FAILED, CeremonyState.STALLED):
            failure = AttemptFailure(
                tuple(ceremony.blamed_node_ids), proven=ceremony.proven, accuser=ceremony.accuser_node_id
            )
            blamed = blamed.with_failure(ceremony, failure)
    return blamed


def choose_next_dealers(
    request: TssRequest, blamed: BlameHistory, offline: Collection[str] = ()
) -> tuple[str, ...] | None:
    """Return the node ids of the next attempt's dealers or signers, or () for a KeyGen.

    Returns None if fewer than t holders have approved and are not proved guilty. The `offline` nodes are
    chosen only if the others are too few.
    """
    intent = parse_intent(request.intent)
    if intent.source is None:
        return ()
    decisions = get_holder_decisions(request)
    willing = {
        voter_id for voter_id, decision in decisions.items() if decision == Decision.APPROVE
    } - blamed.guilty
    ranked = [node_id for node_id in intent.eligible if node_id in willing]
    unproved = list_unproved(request)
    # R43: without a proof, a payment's approval counts only if its node signs. A dealer may lack the share.
    doubtful = set() if intent.sign else unproved
    ranked.sort(key=lambda x: (x in offline, x in doubtful, x in blamed.unreliable, x not in unproved))
    needed = intent.source.threshold
    if len(ranked) < needed:
        return None
    online = [node_id for node_id in ranked if node_id not in offline]
    return choose_dealers(intent, _choose_avoiding(online, needed, blamed.failed_together) or ranked[:needed])


def _choose_avoiding(
    ranked: list[str], needed: int, failed_together: frozenset[frozenset[str]]
) -> list[str] | None:
    """Return the `needed` best-ranked nodes that include no whole set of `failed_together`, or None.

    There is at most one such set for each attempt, so the recursive search stays small.
    """
    if len(ranked) < needed:
        return None
    best = ranked[:needed]
    clash = next((each for each in failed_together if each.issubset(best)), None)
    if clash is None:
        return best
    for left_out in reversed([node_id for node_id in best if node_id in clash]):
        others = _choose_avoiding(
            [node_id for node_id in ranked if node_id != left_out], needed, failed_together
        )
        if others is not None:
            return others
    return None


def plan_next_attempt(
    request: TssRequest,
    ceremony: Ceremony,
    blamed: BlameHistory,
    failure: AttemptFailure,
    *,
    stalled: bool,
    only_dealing: bool,
) -> NextAttempt:
    """Decide whether and how the request can be retried after this ceremony failed.

    `blamed` covers all attempts, and `failure` only this attempt. `stalled` means that a retry continues the
    same ceremony. `only_dealing` means that the failed node reported that it cannot deal but can receive a
    share. Raises CanonicalError or WireError if the stored documents are corrupt.
    """
    if find_unsatisfiable_reason(request):
        return NextAttempt(retryable=False)
    if stalled:
        # A retry cannot help if a mailbox slot holds a provably invalid message. Expiry no longer matters,
        # because the ceremony has started.
        return NextAttempt(retryable=not failure.proven)
    makes_shares = parse_intent(request.intent).makes_shares
    targets = set(parse_manifest(request.manifest).node_ids) if makes_shares else set()
    dealers = choose_next_dealers(request, blamed)
    exhausted = request.attempt >= MAX_ATTEMPTS or timezone.now() >= request.expires_at
    if exhausted or blamed.guilty & targets or dealers is None:
        return NextAttempt(retryable=False)
    needed = set(dealers) if only_dealing else targets.union(dealers)
    all_replaced = bool(failure.node_ids) and not needed.intersection(failure.node_ids)
    # A node that lost its signing session in a restart (R23) can sign in the next session.
    # After nodes went offline, the next attempt waits for them.
    promising = all_replaced or not makes_shares or failure.offline
    automatic = promising and request.attempt < MAX_AUTOMATIC_ATTEMPTS
    if failure.offline:  # The next dealers depend on who is online then.
        return NextAttempt(True, automatic)
    return NextAttempt(True, automatic, frozenset(ceremony.dealers) - set(dealers))
