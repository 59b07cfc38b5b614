"""The explanation of a request's state and next step, as text for users and as codes for API clients."""

from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from typing import Unpack

from django.conf import settings
from django.utils import timezone

from tss.ceremonies import attempts, rounds
from tss.documents import load_participant_names, parse_intent
from tss.models import Ceremony, CeremonyState, Evidence, Refusal, RequestType, SignedBy, State, TssRequest
from tss.reports.erasure_progress import list_erasure_progress, list_other_memberships
from tss.reports.review_flags import list_review_flags
from tss.reports.verification_documents import get_voter_names
from tss.representation import milliseconds, tallies_or_empty
from tss.requests.preconditions import find_unsatisfiable_reason, is_past_commit_point
from tss.responses import Explanation, RetryPlan, WaitReason, WaitReasonDetails
from tss.sync import reported_epochs
from tss.vote_tally import find_missing_signatures
from vaults.models import Node
from vaults.representation import is_online
from wire.canonical_json import CanonicalError
from wire.ceremony_context import MAX_ATTEMPTS
from wire.erase_proof import valid_until
from wire.fields import WireError
from wire.software_version import parse_version

_NEW_REQUEST = "Make a new request if it is still wanted."
_RESTORE_ADVICE = (
    "Leave the holders' nodes running: this database was restored from an older backup, and takes back "
    "from them what it lacks, within minutes. Then ask anew. If it stays so, restore a later backup."
)
# A node refuses with these codes if it knows a later share set or policy than the request is based on.
_DATABASE_BEHIND_CODES = ("source_superseded", "target_superseded", "unknown_policy")


def explain_request(request: TssRequest) -> Explanation:
    """Return a summary of the request's state, the reasons why it waits, and advice on what to do next."""
    try:
        parse_intent(request.intent)
        summary, waiting_for, advice = _BY_STATE.get(State(request.state), _explain_ended)(request)
        damaged = False
    except (CanonicalError, WireError) as error:
        damaged = True
        summary, waiting_for, advice = f"Its stored documents are damaged: {error}.", [], _NEW_REQUEST
    return {
        "tss_request_id": request.id,
        "type": request.type,
        "state": request.state,
        "state_reason": request.state_reason,
        "summary": summary,
        "waiting_for": waiting_for,
        "next": advice,
        "flags": list_review_flags(request),
        "attempt": request.attempt,
        "expires_timestamp": milliseconds(request.expires_at),
        "retry": None if damaged or request.state != State.FAILED else _describe_retry(request),
        "erasure": [] if damaged else list_erasure_progress(request),
        "also_holds": [] if damaged else list_other_memberships(request),
        "evidence": Evidence.objects.filter(ceremony__request=request).count(),
    }


_StateExplanation = tuple[str, list[WaitReason], str]
# These texts describe an approval that has only one of its two signatures, by the missing kind.
_MISSING_SIGNATURE_TEXTS = {
    SignedBy.PASSKEY: "the node has approved, the passkey has not yet",
    SignedBy.NODE: "the passkey has approved, the node has not yet",
}


def _explain_awaiting(request: TssRequest) -> _StateExplanation:
    names = get_voter_names(request)
    waiting: list[WaitReason] = []
    if problem := find_unsatisfiable_reason(request):
        waiting.append(_build_reason("obstacle", problem))
    missing: dict[str, None] = {}
    for tally in tallies_or_empty(request):
        open_ids = [node_id for node_id in tally.counting if node_id not in tally.received]
        if not tally.won:
            missing |= dict.fromkeys(open_ids)
            needed = tally.vote.needed - len(tally.received)
            message = (
                f"{needed} more {tally.vote.side} holder(s) must approve, of "
                f"{_join_names(open_ids, names) or 'whom nobody is left'} "
                f"({len(tally.received)} of {tally.vote.needed} have)"
            )
            waiting.append(_build_reason("approval_missing", message, open_ids, side=tally.vote.side))
    waiting += _find_node_problems(request, list(missing), names)
    behind = _find_database_behind(request)
    waiting += behind
    time = request.expires_at.strftime("%Y-%m-%d %H:%M:%S UTC")
    if timezone.now() >= request.expires_at:
        return f"Its time ended at {time}; the sweeper is about to expire it.", waiting, _NEW_REQUEST
    if missing:
        summary = f"It waits for the approval of {_join_names(missing, names)}, until {time} at the latest."
    elif problem:
        summary = f"It cannot be approved any more, and is about to end: {problem}."
    else:
        summary = "Every approval that it needs is in, and it is about to go on."
    lacking = find_missing_signatures(request)
    for kind, message in _MISSING_SIGNATURE_TEXTS.items():
        node_ids = [node_id for node_id in missing if lacking.get(node_id) == kind]
        if node_ids:
            waiting.append(
                _build_reason("signature_missing", f"{_join_names(node_ids, names)}: {message}", node_ids)
            )
    if behind or any(reason.get("refusal_code") in _DATABASE_BEHIND_CODES for reason in waiting):
        return summary, waiting, _RESTORE_ADVICE
    signer = settings.QUORATE["SIGNER_COMMAND"]
    approve = f"Approve on the holders' nodes: {signer} requests, then {signer} approve."
    return summary, waiting, _trust_anchor_advice(request, waiting, names) or approve


def _trust_anchor_advice(request: TssRequest, waiting: list[WaitReason], names: dict[str, str]) -> str:
    """Return the advice for nodes that cannot approve until they pin the vault's trust anchor, or ""."""
    joining = [reason["node_ids"][0] for reason in waiting if reason.get("refusal_code") == "no_anchor"]
    if not joining:
        return ""
    signer = settings.QUORATE["SIGNER_COMMAND"]
    # A node reports a refusal but not its end, so the advice has to cover what follows too.
    return (
        f"Confirm the vault's trust anchor on the nodes of {_join_names(joining, names)}: run "
        f"{signer} anchor join {request.vault_id}, and compare the fingerprint with a holder of the key. "
        f"After that, {signer} requests shows whether the request waits for an approval."
    )


def _explain_approved(request: TssRequest) -> _StateExplanation:
    waiting: list[WaitReason] = []
    if problem := find_unsatisfiable_reason(request):
        waiting.append(_build_reason("obstacle", problem))
    running = Ceremony.objects.filter(vault=request.vault_id, state=CeremonyState.OPEN).first()
    if running is not None:
        message = (
            f"request {running.request_id} of the vault is running, and ceremonies of one key take turns"
        )
        waiting.append(_build_reason("vault_busy", message, request_id=running.request_id))
    behind = _find_database_behind(request)
    waiting += behind
    names = get_voter_names(request)
    needed = parse_intent(request.intent).eligible if request.type == RequestType.ERASE else names
    waiting += _find_node_problems(request, list(needed), names)
    if not waiting:
        waiting.append(_build_reason("queued", "a worker is about to open the ceremony"))
    default_advice = "Nothing, if nodes and workers are up; it starts by itself."
    advice = _RESTORE_ADVICE if behind else _trust_anchor_advice(request, waiting, names) or default_advice
    return f"It is approved and waits to start: {waiting[0]['message']}.", waiting, advice


def _find_database_behind(request: TssRequest) -> list[WaitReason]:
    """Return a wait reason if nodes hold a later share set of the vault than the database, else []."""
    problem = reported_epochs.explain_database_behind(request.vault_id)
    return (
        [_build_reason("database_behind", problem, reported_epochs.list_nodes_ahead(request.vault_id))]
        if problem
        else []
    )


def _explain_running(request: TssRequest) -> _StateExplanation:
    ceremony = request.ceremonies.filter(state=CeremonyState.OPEN).first()
    if ceremony is None:
        return "It is being carried out.", [], "Nothing."
    names = load_participant_names(ceremony)
    silent = rounds.find_silent_participants(ceremony)
    if not silent:
        message = "all messages are in; the certificate is being checked"
        return f"{message[0].upper()}{message[1:]}.", [_build_reason("certificate", message)], "Nothing."
    ids = dict(ceremony.members.values_list("index", "node_id"))
    silent_names = ", ".join(names[index] for index in silent)
    message = (
        f"round {ceremony.round + 1} of {ceremony.rounds} (attempt {ceremony.attempt}) "
        f"waits for {silent_names}"
    )
    silent_ids = [ids[index] for index in silent]
    waiting = [
        _build_reason("round", message, silent_ids),
        *_find_node_problems(request, silent_ids, get_voter_names(request)),
    ]
    return f"It runs: {message}.", waiting, f"See that the nodes of {silent_names} are up."


def _explain_failed(request: TssRequest) -> _StateExplanation:
    reason = _build_reason("failed", request.state_reason, request.failed_node_ids)
    summary = f"It failed: {request.state_reason}."
    if not request.retryable:
        return summary, [reason], f"A retry cannot help. {_NEW_REQUEST}"
    if is_past_commit_point(request):
        message = "All holders have prepared their shares, so the same ceremony goes on"
        return summary, [reason], f"{message}: bring back the nodes named, then retry."
    return summary, [reason], "Bring back the nodes named or leave them out, then retry."


def _explain_ended(request: TssRequest) -> _StateExplanation:
    reason = f": {request.state_reason}" if request.state_reason else ""
    return f"It is {request.state}{reason}.", [], _NEW_REQUEST


def _explain_erased(request: TssRequest) -> _StateExplanation:
    """Explain a successful Erase, which is complete only when the group's nodes have erased their shares."""
    [progress] = list_erasure_progress(request)
    count = f"{progress['erased']} of {progress['participants']} nodes have erased their shares"
    missing = progress["not_erased"]
    if not missing:
        return f"It has succeeded: {count}.", [], "Have the group's holders destroy their old backups."
    names = dict(request.target_group.holders.values_list("node", "name"))
    message = f"the nodes of {_join_names(missing, names)} have not signed that they erased their shares"
    waiting = [_build_reason("erasure", message, missing), *_find_node_problems(request, missing, names)]
    until = datetime.fromtimestamp(valid_until(parse_intent(request.intent)) / 1000, UTC)
    advice = (
        f"Keep these nodes running. Each node erases after the grace period, if it receives the Erase before "
        f"{until:%Y-%m-%d %H:%M} UTC. If a node does not, read its log and request a new Erase."
    )
    if timezone.now() >= until:
        advice = "Nodes no longer accept this Erase. Start the nodes named, and request a new Erase."
    usability = (
        "are worthless"
        if progress["worthless"]
        else f"are usable until {progress['worthless_after']} of them have"
    )
    return f"It has succeeded: {count}. The remaining shares {usability}.", waiting, advice


def _explain_succeeded(request: TssRequest) -> _StateExplanation:
    if request.type == RequestType.ERASE:
        return _explain_erased(request)
    usable_sets = [progress for progress in list_erasure_progress(request) if not progress["worthless"]]
    if not usable_sets:
        return "It has succeeded.", [], "Nothing."
    waiting = [
        _build_reason(
            "erasure",
            f"{progress['erased']} of {progress['participants']} retired shares of epoch "
            f"{progress['epoch']} are erased; they are worthless after {progress['worthless_after']}",
            progress["not_erased"],
        )
        for progress in usable_sets
    ]
    return (
        "It has succeeded; old shares are still of use.",
        waiting,
        "Nothing; nodes erase after their grace time.",
    )


_BY_STATE: dict[State, Callable[[TssRequest], _StateExplanation]] = {
    State.AWAITING_APPROVAL: _explain_awaiting,
    State.APPROVED: _explain_approved,
    State.RUNNING: _explain_running,
    State.FAILED: _explain_failed,
    State.SUCCEEDED: _explain_succeeded,
}


def _describe_retry(request: TssRequest) -> RetryPlan:
    """Return what another attempt would do, and which holders it would use (R20, R21)."""
    blamed = attempts.collect_blame(request.ceremonies.all())
    same_ceremony = is_past_commit_point(request)
    dealers = attempts.choose_next_dealers(request, blamed) or ()
    eligible = parse_intent(request.intent).eligible
    return {
        "possible": request.retryable,
        "same_ceremony": same_ceremony,
        "attempts_left": MAX_ATTEMPTS - request.attempt,
        "dealers": list(dealers),
        "leaves_out": sorted(blamed.all_blamed & set(eligible) - set(dealers)),
    }


def _find_node_problems(request: TssRequest, node_ids: list[str], names: dict[str, str]) -> list[WaitReason]:
    """Return the wait reasons for those of the nodes that are offline, are outdated or have refused."""
    nodes = Node.objects.in_bulk(node_ids)
    offline = [node_id for node_id in node_ids if not is_online(nodes[node_id])]
    minimum = parse_intent(request.intent).min_software
    old = [node_id for node_id in node_ids if parse_version(nodes[node_id].software) < parse_version(minimum)]
    reasons = []
    if offline:
        reasons.append(
            _build_reason(
                "node_offline", f"the nodes of {_join_names(offline, names)} have not called lately", offline
            )
        )
    if old:
        message = f"the nodes of {_join_names(old, names)} run software older than {minimum}"
        reasons.append(_build_reason("software_too_old", message, old))
    for refusal in Refusal.objects.filter(request=request, node__in=node_ids).order_by("received_at"):
        message = f"{names[refusal.node_id]}'s node will not take part: {refusal.message}"
        reasons.append(_build_reason("node_refused", message, [refusal.node_id], refusal_code=refusal.code))
    return reasons


def _build_reason(
    code: str, message: str, node_ids: Iterable[str] = (), **more: Unpack[WaitReasonDetails]
) -> WaitReason:
    return {"code": code, "message": message, "node_ids": list(node_ids), **more}


def _join_names(node_ids: Iterable[str], names: dict[str, str]) -> str:
    return ", ".join(names.get(node_id, node_id) for node_id in node_ids)
