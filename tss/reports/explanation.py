"""The explanation of a request's state and next step, as text for users and as codes for API clients."""

from collections.abc import Callable, Collection, Iterable, Sequence
from datetime import UTC, datetime
from typing import NamedTuple, Unpack
from uuid import UUID

from django.template.defaultfilters import pluralize
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.audit.display_names import name_actors
from product import PREVIOUS_VERSION
from tss.builders.node_versions import supports
from tss.ceremonies import attempts, presence, rounds, startup
from tss.ceremonies.failure_reasons import REFUSED, FailureCode, name_nodes
from tss.documents import load_participant_names, parse_intent
from tss.freezes import is_stopped_by_freeze
from tss.models import (
    Approval,
    Ceremony,
    CeremonyState,
    Decision,
    Evidence,
    NodeSetup,
    Refusal,
    RequestType,
    SignedBy,
    State,
    TssRequest,
)
from tss.reports.advice import (
    NEW_REQUEST,
    advise,
    advise_on_failure,
    advise_on_refusals,
    get_code,
    load_current_refusals,
)
from tss.reports.advice_table import ADVICE, DATABASE_BEHIND, DECIDE_ON_NODE, FROZEN, UNKNOWN, Retry
from tss.reports.erasure_progress import SAVE_OTHER_SHARES, list_erasure_progress, list_other_memberships
from tss.reports.review_flags import list_review_flags
from tss.representation import get_voter_names, milliseconds, tallies_or_empty
from tss.requests.preconditions import find_unsatisfiable_reason, is_past_commit_point
from tss.requests.stalled import list_contradicting
from tss.responses import AdviceStep, Explanation, RetryPlan, WaitReason, WaitReasonDetails
from tss.signals import waits_for_restore
from tss.sync import node_capacity, reported_epochs
from tss.vault_snapshot import load_vault_snapshot
from tss.vote_tally import Tally, find_missing_signatures, list_awaited
from vaults import limits
from vaults.models import Node
from vaults.representation import is_online
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.intents.erase_proof import valid_until
from wire.node_api.node_api_limits import WRONG_CODE
from wire.node_api.setup_report import OUTDATED_RULES
from wire.policy.required_approvals import OUTSIDE
from wire.software_version import parse_version

_STALLED_ADVICE = (
    "Bring the missing nodes online. The unfinished request then completes, and you may have to create this "
    "request again. If a node is lost or hostile, name its replacement, or request a Recovery or a change of "
    "the Main group that leaves it out. If the node was only joining, retire it or delete its new group."
)
_ASK_PEOPLE = (
    "Main holders approve on their nodes, and listed approvers in the web console. The signers' rules decide "
    "after that."
)
_ASK_SIGNERS = (
    "Enough people have approved for the vault's policy. A signer's own rule may need more, or count only "
    "Main holders, and its node says so."
)
# These refusals say nothing about the next request.
_OF_ONE_REQUEST = (WRONG_CODE, "expired", "not_automatic")


class _StateReport(NamedTuple):
    """The parts of an explanation that depend on the state. `next` is what follows the `advice`."""

    summary: str
    waiting_for: list[WaitReason]
    next: str
    advice: Sequence[AdviceStep] = ()
    retry: RetryPlan | None = None


def explain_request(request: TssRequest, vault_ids: limits.VaultIds = None) -> Explanation:
    """Return a summary of the request's state, the reasons why it waits, and advice on what to do next.

    It names no vault outside `vault_ids`, and no request of such a vault.
    """
    try:
        parse_intent(request.intent)
        report, damaged = _BY_STATE.get(State(request.state), _explain_ended)(request), False
    except (CanonicalError, WireError) as error:
        report = _StateReport(f"The request's stored documents are corrupt: {error}.", [], NEW_REQUEST)
        damaged = True
    for reason in report.waiting_for:
        reason["message"] = name_nodes(reason["message"], request)
    next_step = " ".join(filter(None, [*(step["message"] for step in report.advice), report.next]))
    return {
        "tss_request_id": request.id,
        "type": request.type,
        "state": request.state,
        "state_reason": request.state_reason,
        "summary": name_nodes(report.summary, request),
        "waiting_for": [
            each
            for each in report.waiting_for
            if vault_ids is None
            or "request_id" not in each
            or TssRequest.objects.filter(pk=each["request_id"], vault__in=vault_ids).exists()
        ],
        "next": name_nodes(next_step, request),
        "advice": list(report.advice),
        "flags": list_review_flags(request),
        "attempt": request.attempt,
        "expires_timestamp": milliseconds(request.expires_at),
        "retry": report.retry,
        "erasure": [] if damaged else list_erasure_progress(request),
        "also_holds": [
            each
            for each in (() if damaged else list_other_memberships(request))
            if limits.includes(vault_ids, UUID(each["vault_id"]))
        ],
        "evidence": Evidence.objects.filter(ceremony__request=request).count(),
    }


# These texts describe an approval that has only one of its two signatures, by the missing kind.
_MISSING_SIGNATURE_TEXTS = {
    SignedBy.PASSKEY: "the node has approved, but the passkey approval is still missing",
    SignedBy.NODE: "the passkey approval has arrived, but the node has not approved yet",
}


def _explain_awaiting(request: TssRequest) -> _StateReport:
    names = get_voter_names(request)
    waiting: list[WaitReason] = []
    if problem := find_unsatisfiable_reason(request):
        waiting.append(_build_reason("obstacle", problem))
    missing = dict.fromkeys(list_awaited(tallies := tallies_or_empty(request)))
    # The signers of a payment wait for its outside approvals.
    for tally in tallies[::-1] if request.awaited_outside else tallies:
        open_ids = [node_id for node_id in tally.counting if node_id not in tally.received]
        if not tally.won:
            needed = tally.vote.needed - len(tally.received)
            message = (
                f"the {tally.vote.side} group has {len(tally.received)} of {tally.vote.needed} approvals "
                f"and needs {needed} more; holders who can still approve: "
                f"{_join_names(open_ids, names) or 'none'}"
            )
            if tally.vote.side == OUTSIDE:
                message = (
                    f"{len(tally.received)} of {tally.vote.needed} {tally.voters_title} have approved;"
                    f" those who can still approve: {_join_names(open_ids, names) or 'none'}"
                )
            waiting.append(_build_reason("approval_missing", message, open_ids, side=tally.vote.side))
    # A signer's problem matters before its turn has come.
    involved = [x for each in tallies if not each.won for x in each.counting if x not in each.received]
    refusals = _load_refusals(request, involved)
    waiting += _find_vetoed_id(request) + _find_node_problems(request, involved, names, refusals)
    if full_nodes := node_capacity.find_full_nodes(request, missing):
        full_ids = [node.pk for node in full_nodes]
        message = (
            "these holders' nodes have not received the request, because they have reached their limit of "
            f"open requests: {_join_names(full_ids, names)}"
        )
        waiting.append(_build_reason("node_full", message, full_ids))
    behind = _find_database_behind(request)
    waiting += behind + _find_stalled(request)
    time = request.expires_at.strftime("%Y-%m-%d %H:%M:%S UTC")
    if timezone.now() >= request.expires_at:
        return _StateReport(
            f"The request expired at {time}. Its state will be updated shortly.", waiting, NEW_REQUEST
        )
    if missing:
        summary = (
            f"The request is waiting for approval from {_join_names(missing, names)}. It expires at {time}."
        )
    elif problem:
        summary = f"The request can no longer be approved and will end shortly: {problem}."
    else:
        summary = "The request has all required approvals and will continue shortly."
    lacking = find_missing_signatures(request)
    for kind, message in _MISSING_SIGNATURE_TEXTS.items():
        node_ids = [node_id for node_id in missing if lacking.get(node_id) == kind]
        if node_ids:
            waiting.append(
                _build_reason("signature_missing", f"{_join_names(node_ids, names)}: {message}", node_ids)
            )
    steps = [advise(request, DATABASE_BEHIND)] if behind else advise_on_refusals(request, refusals)
    if paused := _list_paused_nodes(request, missing.keys() - {each.node_id for each in refusals}):
        message = (
            f"these holders' nodes have outdated rules, and wait for a person: {_join_names(paused, names)}"
        )
        waiting.append(_build_reason(OUTDATED_RULES, message, paused))
    approve = _advise_on_approving(tallies, steps, is_behind=bool(behind))
    if request.outside_voters and not steps:
        approve = _ASK_PEOPLE if request.awaited_outside else f"{_ASK_SIGNERS} {approve}"
    # These holders can still approve, so their advice has no bearing on what follows it.
    steps += [advise(request, OUTDATED_RULES, paused)] if paused else []
    return _StateReport(summary, waiting, _full_node_advice(full_nodes, names) or approve, steps)


def _list_paused_nodes(request: TssRequest, node_ids: Collection[str]) -> list[str]:
    """Return those of the nodes whose outdated rules leave this request to their holders."""
    if request.type != RequestType.SIGN:
        return []
    return sorted(
        NodeSetup.objects.filter(node__in=node_ids, outdated_rules=True).values_list("node", flat=True)
    )


def _advise_on_approving(tallies: Sequence[Tally], steps: Sequence[AdviceStep], *, is_behind: bool) -> str:
    """Return what follows the `steps`. A second request beside one that can still run could pay twice."""

    def can_win_without(refused: Iterable[AdviceStep]) -> bool:
        node_ids = {node_id for step in refused for node_id in step["node_ids"]}
        return all(each.won or len(set(each.counting) - node_ids) >= each.vote.needed for each in tallies)

    signer = app_settings.SIGNER_COMMAND
    commands = f"run {signer} requests, then {signer} approve."
    if not steps:
        return f"Approve the request on the holders' nodes: {commands}"
    final = [step for step in steps if ADVICE.get(step["code"], UNKNOWN).retry == Retry.NO]
    if is_behind or (final and not can_win_without(final)):
        return "The nodes will not approve this request. Cancel it, and create a new one if you need it."
    if can_win_without(steps):
        return f"The other holders can still approve the request: {commands}"
    # A node reports a refusal but not its end, so the advice has to cover what follows too.
    return f"Then run {signer} requests to see whether the request still needs an approval."


def _load_refusals(request: TssRequest, node_ids: Collection[str]) -> list[Refusal]:
    return [each for each in load_current_refusals(request).values() if each.node_id in node_ids]


def _find_vetoed_id(request: TssRequest) -> list[WaitReason]:
    """Return a wait reason if a holder has vetoed another request with this API key and external id (R35)."""
    if not request.external_id:
        return []
    vetoes = Approval.objects.filter(
        request__organisation=request.organisation_id, request__external_id=request.external_id
    ).exclude(decision=Decision.APPROVE)
    api_key = parse_intent(request.intent).requester.api_key
    for veto in vetoes.exclude(request=request).select_related("request"):
        if parse_intent(veto.request.intent).requester.api_key == api_key:
            message = (
                f"a holder rejected or withdrew request {veto.request_id}, which has the same external_id. A "
                "node cannot tell a corrected payment from an attempt to undo that decision, so rules for "
                "listed API clients leave it to a person. To have rules approve it, cancel this request, and "
                "send the payment with a new external_id"
            )
            return [_build_reason("external_id_vetoed", message, request_id=veto.request_id)]
    return []


def _full_node_advice(nodes: list[Node], names: dict[str, str]) -> str:
    """Return the advice for nodes that have no room for the request, or "" if there are none."""
    if not nodes:
        return ""
    return (
        "Approve, reject or cancel older open requests on the nodes of "
        f"{_join_names((node.pk for node in nodes), names)}. Each node receives this request automatically "
        "when it has room, and its holder can then approve it."
    )


def _explain_approved(request: TssRequest) -> _StateReport:
    waiting: list[WaitReason] = []
    if problem := find_unsatisfiable_reason(request):
        waiting.append(_build_reason("obstacle", problem))
    intent = parse_intent(request.intent)
    share_changes = Ceremony.objects.filter(
        vault=request.vault_id, state=CeremonyState.OPEN, changes_shares=True
    )
    if startup.waits_for_share_changes(intent) and (running := share_changes.first()):
        message = f"request {running.request_id} is changing the vault's key shares and must finish first"
        waiting.append(_build_reason("vault_busy", message, request_id=running.request_id))
    if waits_for_restore(request):
        message = "the database was restored or restarted, and the vault's nodes must first answer"
        advice = "Keep the holders' nodes running. The vault's page shows what is open."
        return _StateReport(
            f"The request is approved, but {message}.", [_build_reason("database_behind", message)], advice
        )
    behind, stalled = _find_database_behind(request), _find_stalled(request)
    waiting += behind + stalled
    names = get_voter_names(request)
    needed = intent.eligible if request.type == RequestType.ERASE else names
    if awaited := presence.find_awaited_nodes(request):
        message = f"these holders' nodes must come online: {_join_names(awaited, names)}"
        waiting.append(_build_reason("node_offline", message, awaited))
    # The request does not wait for the other offline nodes.
    refusals = _load_refusals(request, needed)
    problems = _find_node_problems(request, list(needed), names, refusals)
    waiting += [problem for problem in problems if problem["code"] != "node_offline"]
    if not waiting:
        waiting.append(_build_reason("queued", "a worker will start the request shortly"))
    default_advice = (
        "No action is needed. The request starts automatically if the nodes and the coordinator's workers "
        "are running."
    )
    steps = [advise(request, DATABASE_BEHIND)] if behind else advise_on_refusals(request, refusals)
    if stalled:
        default_advice = _STALLED_ADVICE
    elif awaited:
        steps.append(advise(request, FailureCode.NODE_OFFLINE, awaited))
        default_advice = (
            "The request starts by itself when all its nodes are online. Waiting uses no attempt."
        )
    elif steps:
        default_advice = ""
    summary = f"The request is approved and is waiting to start: {waiting[0]['message']}."
    return _StateReport(summary, waiting, default_advice, steps)


def _find_stalled(request: TssRequest) -> list[WaitReason]:
    """Return a wait reason for each stalled ceremony that holds the request back."""
    return [
        _build_reason(
            "stalled_ceremony",
            f"the unfinished {each.intent.type} request {each.ceremony.request_id} could contradict this "
            f"request, and is waiting for {each.awaited_names}",
            each.awaited,
            request_id=each.ceremony.request_id,
        )
        for each in list_contradicting(request)
        if each.blocks(request)
    ]


def _find_database_behind(request: TssRequest) -> list[WaitReason]:
    """Return a wait reason if nodes hold a later share set of the vault than the database, else []."""
    problem = reported_epochs.explain_database_behind(request.vault_id)
    return (
        [_build_reason("database_behind", problem, reported_epochs.list_nodes_ahead(request.vault_id))]
        if problem
        else []
    )


def _explain_running(request: TssRequest) -> _StateReport:
    ceremony = request.ceremonies.filter(state=CeremonyState.OPEN).first()
    if ceremony is None:
        return _StateReport("The request is running.", [], "Nothing.")
    names = load_participant_names(ceremony)
    silent = rounds.find_silent_participants(ceremony)
    if not silent:
        message = "all messages have arrived, and the coordinator is verifying the result"
        return _StateReport(
            f"{message[0].upper()}{message[1:]}.", [_build_reason("certificate", message)], "Nothing."
        )
    ids = dict(ceremony.members.values_list("index", "node_id"))
    silent_names = ", ".join(names[index] for index in silent)
    message = (
        f"round {ceremony.round + 1} of {ceremony.rounds} (attempt {ceremony.attempt}) is waiting for "
        f"{silent_names}"
    )
    silent_ids = [ids[index] for index in silent]
    waiting = [
        _build_reason("round", message, silent_ids),
        *_find_node_problems(
            request, silent_ids, get_voter_names(request), _load_refusals(request, silent_ids)
        ),
    ]
    return _StateReport(
        f"The request is running: {message}.",
        waiting,
        f"Check that the nodes of these holders are running: {silent_names}.",
    )


def _explain_failed(request: TssRequest) -> _StateReport:
    """Explain a failure, what another attempt would do, and which holders it would use (R20, R21)."""
    blamed = attempts.collect_blame(request.ceremonies.all())
    dealers = attempts.choose_next_dealers(request, blamed) or ()
    step, helps, then = advise_on_failure(request, dealers)
    retry: RetryPlan = {
        "possible": request.retryable,
        "helps": helps.value,
        "same_ceremony": is_past_commit_point(request),
        "attempts_left": MAX_ATTEMPTS - request.attempt,
        "dealers": list(dealers),
        "leaves_out": sorted(blamed.all_blamed & set(parse_intent(request.intent).eligible) - set(dealers)),
    }
    reason = _build_reason("failed", request.state_reason, request.failed_node_ids)
    return _StateReport(f"The request failed: {request.state_reason}.", [reason], then, [step], retry)


def _explain_ended(request: TssRequest) -> _StateReport:
    reason = (
        f": {name_actors(request.state_reason)}" if request.state_reason else f" (state: {request.state})"
    )
    outcome = "is no longer possible" if request.state == State.UNSATISFIABLE else "has ended"
    # A new request would meet the same freeze, and the refusals for which this request has waited in vain.
    steps = []
    if load_vault_snapshot(request).frozen_by is not None and is_stopped_by_freeze(
        request.type, request.vault_id
    ):
        steps = [advise(request, FROZEN)]
    elif request.state == State.EXPIRED:
        refusals = load_current_refusals(request).values()
        steps = advise_on_refusals(request, [each for each in refusals if each.code not in _OF_ONE_REQUEST])
    return _StateReport(f"The request {outcome}{reason}.", [], NEW_REQUEST, steps)


def _explain_erased(request: TssRequest) -> _StateReport:
    """Explain a successful Erase, which is complete only when the group's nodes have erased their shares."""
    [progress] = list_erasure_progress(request)
    count = f"{progress['erased']} of {progress['participants']} nodes have erased their shares"
    missing = progress["not_erased"]
    if not missing:
        advice = f"Ask the group's holders to destroy their old backups. {SAVE_OTHER_SHARES}"
        return _StateReport(f"The request succeeded: {count}.", [], advice)
    names = dict(request.target_group.holders.values_list("node", "name"))
    message = (
        f"these holders have not yet confirmed that they erased their shares: {_join_names(missing, names)}"
    )
    waiting = [
        _build_reason("erasure", message, missing),
        *_find_node_problems(request, missing, names, _load_refusals(request, missing)),
    ]
    until = datetime.fromtimestamp(valid_until(parse_intent(request.intent)) / 1000, UTC)
    advice = (
        "Keep these holders' nodes running. Each node erases its share after the grace period at the "
        f"earliest, if it receives the Erase request before {until:%Y-%m-%d %H:%M} UTC. If a node does not "
        "erase its share, check its log and create a new Erase request."
    )
    if timezone.now() >= until:
        advice = "Nodes no longer accept this Erase request. Start the listed nodes and create a new request."
    needed = progress["worthless_after"]
    usability = (
        "can no longer be used"
        if progress["worthless"]
        else f"can still be used until {needed} {pluralize(needed, 'node has,nodes in total have')} "
        f"erased {pluralize(needed, 'its share,theirs')}"
    )
    return _StateReport(f"The request succeeded: {count}. The remaining shares {usability}.", waiting, advice)


def _explain_succeeded(request: TssRequest) -> _StateReport:
    if request.type == RequestType.ERASE:
        return _explain_erased(request)
    usable_sets = [progress for progress in list_erasure_progress(request) if not progress["worthless"]]
    if not usable_sets:
        return _StateReport("The request succeeded.", [], "Nothing.")
    waiting = [
        _build_reason(
            "erasure",
            f"{progress['erased']} of {progress['participants']} old key shares (epoch {progress['epoch']}) "
            f"have been erased; the rest become unusable once {progress['worthless_after']} "
            f"{pluralize(progress['worthless_after'], 'has,have')} been erased",
            progress["not_erased"],
        )
        for progress in usable_sets
    ]
    return _StateReport(
        "The request succeeded, but the old key shares can still be used.",
        waiting,
        "Save a backup of each new share. The nodes erase their old shares after the grace period at the "
        "earliest.",
    )


_BY_STATE: dict[State, Callable[[TssRequest], _StateReport]] = {
    State.AWAITING_APPROVAL: _explain_awaiting,
    State.APPROVED: _explain_approved,
    State.RUNNING: _explain_running,
    State.FAILED: _explain_failed,
    State.SUCCEEDED: _explain_succeeded,
}


def find_needed_version(request: TssRequest) -> str:
    """Return the oldest version that a node may have to take part in the request."""
    return max(parse_intent(request.intent).min_software, PREVIOUS_VERSION, key=parse_version)


def _find_node_problems(
    request: TssRequest, node_ids: list[str], names: dict[str, str], refusals: list[Refusal]
) -> list[WaitReason]:
    """Return the wait reasons for those of the nodes that are offline, are outdated or have refused."""
    nodes = Node.objects.in_bulk(node_ids)
    node_ids = [each for each in dict.fromkeys(node_ids) if each in nodes]  # A listed approver has no node.
    minimum = find_needed_version(request)
    old = [node_id for node_id in node_ids if not supports(nodes[node_id], minimum)]
    offline = [node_id for node_id in node_ids if not is_online(nodes[node_id]) and node_id not in old]
    reasons = []
    if offline:
        reasons.append(
            _build_reason(
                "node_offline",
                "these holders' nodes have not contacted the coordinator recently: "
                f"{_join_names(offline, names)}",
                offline,
            )
        )
    if old:
        message = (
            f"these holders' nodes must be upgraded to version {minimum} or newer: {_join_names(old, names)}"
        )
        reasons.append(_build_reason("software_too_old", message, old))
    for refusal in refusals:
        name = names[refusal.node_id]
        if get_code(refusal) == DECIDE_ON_NODE:
            message = f"{name}'s node accepts no confirmation code for this request"
            reasons.append(_build_reason(DECIDE_ON_NODE, message, [refusal.node_id]))
        else:
            message = name + REFUSED + refusal.message
            reasons.append(
                _build_reason("node_refused", message, [refusal.node_id], refusal_code=refusal.code)
            )
    return reasons


def _build_reason(
    code: str, message: str, node_ids: Iterable[str] = (), **more: Unpack[WaitReasonDetails]
) -> WaitReason:
    return {"code": code, "message": message, "node_ids": list(node_ids), **more}


def _join_names(node_ids: Iterable[str], names: dict[str, str]) -> str:
    return ", ".join(names.get(node_id, node_id) for node_id in node_ids)
