"""The advice for one request: the rows of `advice_table` for its nodes' refusals, or for its failure."""

import re
from collections.abc import Collection, Sequence

from django.db.models import Max
from django.utils import timezone

from foundation.app_settings import app_settings
from tss.approval_cache import get_approvals
from tss.ceremonies import rounds
from tss.ceremonies.failure_reasons import CANNOT_DEAL, Failure, FailureCode, classify_failure, find_node_ids
from tss.documents import load_participant_ids, parse_intent, parse_manifest
from tss.models import NodeSetup, Refusal, SignedBy, State, TssRequest
from tss.reports import advice_table
from tss.reports.advice_table import ADVICE, DECIDE_ON_NODE, UNKNOWN, Retry, Who
from tss.representation import get_voter_names
from tss.requests.preconditions import find_unsatisfiable_reason, is_past_commit_point
from tss.responses import AdviceStep
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS
from wire.node_api.node_api_limits import MAX_REASON, WRONG_CODE

NEW_REQUEST = "Create a new request if you still need it."
_SUBJECTS = {
    Who.GROUP: "The holders",
    Who.REQUESTER: "The requester",
    Who.OPERATOR: "The coordinator's operator",
}
_TIME = re.compile(r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d) UTC")
_HAS_ATTEMPTS = re.compile(r"attempts left: [1-9]")


def advise(request: TssRequest, code: str, node_ids: Sequence[str] = (), *, holder: str = "") -> AdviceStep:
    """Return the advice for a code that concerns these nodes. `holder` addresses their holders."""
    row, names = ADVICE.get(code, UNKNOWN), get_voter_names(request)
    nodes = ", ".join(names.get(node_id, node_id) for node_id in node_ids)
    task = row.task.format(
        signer=app_settings.SIGNER_COMMAND,
        vault=request.vault_id,
        request=request.pk,
        nodes=nodes or "this holder",
    )
    subject = _SUBJECTS.get(row.who) or holder or nodes or "Each holder"
    return {
        "code": str(code),
        "actor": row.who.value,
        "node_ids": list(node_ids),
        "message": f"{subject} must {task}.",
    }


def advise_on_refusals(request: TssRequest, refusals: Collection[Refusal]) -> list[AdviceStep]:
    """Return one piece of advice for each row of the table that the refusals lead to."""
    by_row: dict[object, list[Refusal]] = {}
    for refusal in refusals:
        by_row.setdefault(ADVICE.get(get_code(refusal)), []).append(refusal)
    return [advise(request, get_code(same[0]), [each.node_id for each in same]) for same in by_row.values()]


def get_code(refusal: Refusal) -> str:
    """Return the code under which the table lists a refusal."""
    gets_no_code = refusal.code == WRONG_CODE and not _HAS_ATTEMPTS.search(refusal.message)
    return DECIDE_ON_NODE if gets_no_code else refusal.code


def load_current_refusals(request: TssRequest) -> dict[str, Refusal]:
    """Return the refusals by node id, oldest first, except those whose cause is known to have ended.

    A node never retracts a refusal. Its approval, a retry, its setup report or the time can show the end.
    """
    refusals = list(Refusal.objects.filter(request=request).order_by("received_at"))
    if not refusals:
        return {}
    approved = {row.node_id: row.received_at for row in get_approvals(request) if row.kind == SignedBy.NODE}
    is_retried = request.state in (State.APPROVED, State.RUNNING)
    last_end = request.ceremonies.aggregate(end=Max("finished_at"))["end"] if is_retried else None
    reports = NodeSetup.objects.filter(node__in=[each.node_id for each in refusals]).select_related("node")
    current = {each.node_id: each for each in reports if each.software == each.node.software}
    return {
        each.node_id: each
        for each in refusals
        if not any(time and time >= each.received_at for time in (approved.get(each.node_id), last_end))
        and not _is_resolved(request, each, current.get(each.node_id))
    }


def _is_resolved(request: TssRequest, refusal: Refusal, report: NodeSetup | None) -> bool:
    if refusal.code == advice_table.DELAYED and (time := _TIME.search(refusal.message)):
        return time[1] <= f"{timezone.now():%Y-%m-%d %H:%M:%S}"
    if report is None or refusal.code not in (advice_table.NO_ANCHOR, advice_table.UNPINNED):
        return False
    if refusal.code == advice_table.NO_ANCHOR:
        return report.trusts(str(request.vault_id))
    missing = set(find_node_ids(refusal.message))
    if not missing or len(refusal.message) >= MAX_REASON:  # The node has cut its list.
        missing |= {voter.node_id for voter in request.voters.all() if voter.target}
    return all(map(report.trusts, missing - {refusal.node_id}))


def advise_on_failure(request: TssRequest, dealers: Collection[str]) -> tuple[AdviceStep, Retry, str]:
    """Return the advice for a failed request, whether a retry helps, and a sentence that says so.

    `dealers` are the nodes that would deal or sign in the next attempt.
    """
    ceremony = request.ceremonies.order_by("-attempt").first()
    failure = classify_failure(ceremony) if ceremony else Failure("", tuple(request.failed_node_ids))
    # Nobody is blamed for going offline, so the silent nodes are not stored.
    if ceremony and failure.code == FailureCode.NODE_OFFLINE:
        failure = Failure(
            failure.code, tuple(load_participant_ids(ceremony, rounds.find_silent_participants(ceremony)))
        )
    step = advise(request, failure.code, failure.node_ids)
    retry = ADVICE.get(failure.code, UNKNOWN).retry
    if obstacle := find_retry_obstacle(request):
        return step, Retry.NO, f"The request cannot be retried{obstacle}. {NEW_REQUEST}"
    if is_past_commit_point(request):
        text = (
            "Then retry, which resumes the same ceremony, because all holders have stored their new shares."
        )
        return step, Retry.AFTER_FIX, text
    needed = set(dealers)
    if parse_intent(request.intent).makes_shares and failure.code not in CANNOT_DEAL:
        needed.update(parse_manifest(request.manifest).node_ids)
    left_out = [each for each in failure.node_ids if each not in needed]
    # It is enough that an accuser and the accused do not meet again.
    is_avoided = len(left_out) == len(failure.node_ids) or bool(ceremony and ceremony.accuser_node_id)
    if retry != Retry.NO and left_out and is_avoided:
        names = ", ".join(get_voter_names(request).get(each, each) for each in left_out)
        return step, Retry.NOW, f"You can retry now, because other holders take the place of {names}."
    if retry == Retry.NOW:
        return step, retry, "You can retry now."
    if retry == Retry.AFTER_FIX:
        return step, retry, "Then retry. An earlier retry may only use up an attempt."
    return step, Retry.NO, f"A retry cannot help. {NEW_REQUEST}"


def find_retry_obstacle(request: TssRequest) -> str:
    """Return the end of a sentence about why `retry_request` would refuse, or "" if it would not."""
    if not request.retryable:
        return (
            f", because it has used all {MAX_ATTEMPTS} attempts"
            if request.attempt >= MAX_ATTEMPTS
            else " any more"
        )
    if timezone.now() >= request.expires_at and not is_past_commit_point(request):
        return ", because it has expired"
    reason = find_unsatisfiable_reason(request)
    return reason and f", because {reason}"
