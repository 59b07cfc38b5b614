"""The template contexts of a request's page and its ceremony page."""

import re
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from django.core.paginator import Paginator

from foundation.audit import display_names as audit_names
from mpc.errors import MPCError
from quorate.console import account_urls, actions
from quorate.console.bulk.request_links import find_bulk_position
from quorate.console.display import diagrams, fingerprints
from quorate.console.payments import payment_status, transfer_details
from quorate.console.permissions import Viewer
from quorate.console.requests import ceremony_progress, failure_help, risk_warnings, sign_details
from quorate.console.requests.holder_tasks import WaitingHolder
from quorate.console.requests.replacement_links import load_replacement_links
from quorate.console.requests.request_progress import load_request_progress, vote_title
from quorate.console.requests.vote_options import load_vote_options
from quorate.payments.resubmission import list_retries, may_pay
from tss.approval_cache import get_approvals
from tss.ceremonies.failure_reasons import name_nodes
from tss.documents import load_participant_names
from tss.models import MAX_COMMENT, OPEN_STATES, Ceremony, Decision, RequestType, SignedBy, State, TssRequest
from tss.reports import labels, summaries
from tss.reports.advice_table import Retry
from tss.reports.explanation import explain_request
from tss.reports.timeline import build_timeline
from tss.reports.verification_documents import serialize_evidence
from tss.representation import get_voter_names, tallies_or_empty
from tss.responses import TimelineEntry
from tss.vote_tally import Tally, get_holder_decisions
from vaults.untrusted_text import sanitize_text
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.holders.fingerprint import grouped_code
from wire.node_api.node_api_limits import WRONG_CODE
from wire.policy.required_approvals import OUTSIDE
from wire.summaries.changes import MemberChange
from wire.summaries.descriptor_previews import add_previews, has_unlisted_previews
from wire.summaries.intent_summary import IntentSummary
from wire.summaries.policy_changes import MAX_ADDRESS_BOOK_ROWS, address_book_changes

# A waiting request may have had an attempt, so these do not promise that it has no effect.
_EXPIRY_HINTS = {
    State.AWAITING_APPROVAL: "Then it expires.",
    State.APPROVED: "If the request has not started by then, it expires.",
    State.RUNNING: "The request has started, so it no longer expires. The ceremony has its own deadline.",
}

_OWN_DECISION_TEXTS = {
    Decision.APPROVE: "You have approved this request.",
    Decision.REJECT: "You have rejected this request.",
    Decision.WITHDRAW: "You have withdrawn your approval.",
}


@dataclass(frozen=True)
class VoteSignature:
    """A holder's signed decision. `key` is "node" or "passkey", depending on which key signed."""

    decision: str
    key: str
    reason: str
    time: datetime


@dataclass(frozen=True)
class HolderBallot:
    """One holder's part in one vote.

    `decision` is "" until the holder has decided with all required signatures. `counts` is true if the
    holder's approval would count. `mine` is true if the viewer owns the holder. `waiting` has the holder's
    tasks while the request waits for the holder. `is_excluded` is true for a node that is replaced or has
    failed to sign.
    """

    name: str
    node_id: str
    decision: str
    signatures: tuple[VoteSignature, ...]
    counts: bool
    mine: bool
    waiting: WaitingHolder | None = None
    is_excluded: bool = False


@dataclass(frozen=True)
class VoteMeter:
    """The progress of one vote: `have` of `need` approvals.

    `side` is "source", "target" or "outside", and `title` names the voters. `listed_above` names the voters
    who are left out of `ballots`, because the previous vote shows the same ballot.
    """

    side: str
    have: int
    need: int
    ballots: tuple[HolderBallot, ...]
    title: str
    listed_above: tuple[str, ...] = ()


def live_context(viewer: Viewer, request: TssRequest) -> dict[str, Any]:
    """Return the context of the parts of the request's page that are refreshed while it is open."""
    explanation = explain_request(request, viewer.limited.get(request.organisation_id))
    names = get_voter_names(request)
    entries = build_timeline(request)["entries"]
    actor_names = audit_names.resolve_labels(entry.get("actor", "") for entry in entries)
    ceremonies = list(request.ceremonies.order_by("-attempt"))
    progress = ceremony_progress.load_progress(ceremonies[0]) if ceremonies else None
    try:
        summary, damage = summaries.summarize_request(request), ""
    except (CanonicalError, WireError) as error:
        summary, damage = None, str(error)
    meters, messages = vote_meters(viewer, request), _message_details(request)
    is_sign = summary is not None and request.type == RequestType.SIGN
    transfers = transfer_details.load_request_transfers(request) if is_sign else None
    status, is_open = payment_status.request_status(request), request.state in OPEN_STATES
    request_progress = load_request_progress(viewer, request, explanation, progress) if summary else None
    timeline = _list_timeline(request, entries, ceremonies, names | actor_names)
    own = [each.transfer for each in transfers.lines] if transfers else []
    return {
        "status": status,
        "retries": list_retries([each for each in own if each.held or not may_pay(each)]),
        # A failed request keeps its own advice, which is how to make it succeed.
        "may_still_pay": request.state != State.FAILED and any(map(may_pay, own)),
        "transfers": transfers,
        "is_broadcast": transfers
        and any(each.broadcast_at for each in payment_status.list_attempts(request)),
        "is_live": is_open or (transfers is not None and transfers.is_moving),
        "say": f"{status.label}. {status.meaning}" if status.meaning else explanation["summary"],
        "tss_request": request,
        "meaning": summary,
        "damage": damage,
        "explanation": explanation,
        "failure_help": failure_help.explain_failure(request, explanation),
        "deciding": load_vote_options(viewer, request) if summary else None,
        "digest_groups": grouped_code(bytes.fromhex(summary.digest)).split() if summary else (),
        "less_protection": summary is not None and any(change.alarm for change in summary.changes),
        "vault_name": request.vault.name,
        "acts": actions.request_actions(
            viewer,
            request,
            unfinished=any(message.unfinished for message in messages),
            retry_helps=explanation["retry"] is not None and explanation["retry"]["helps"] != Retry.NO,
        ),
        "meters": _list_holders_once(meters, request_progress.waiting if request_progress else {}),
        "own_decision": _own_decision_text(meters),
        "signed_messages": messages,
        "expiry": _EXPIRY_HINTS.get(State(request.state), ""),
        "is_open": is_open,
        "progress": progress,
        "request_progress": request_progress,
        "timeline": timeline,
        "comments": [each for each in timeline if each["text"]],
        "objections": [each for each in entries if each["kind"] == "objected"],
        "may_be_objected": is_open and not all(x.has_vote for x in request.voters.all()),
        "evidence": _list_evidence(request, ceremonies, names),
    }


def _list_evidence(
    request: TssRequest, ceremonies: list[Ceremony], names: dict[str, str]
) -> list[dict[str, Any]]:
    """Return the request's evidence, with the names of its senders and reporters."""
    rows = serialize_evidence(request)["evidence"]
    members = {each.pk: load_participant_names(each) for each in ceremonies if rows}
    return [
        {
            **each,
            "sender": members[each["session_id"]].get(each["sender"], ""),
            "reporter": names.get(each["reporter"] or ""),
        }
        for each in rows
    ]


def _list_holders_once(meters: tuple[VoteMeter, ...], waiting: dict[str, WaitingHolder]) -> list[VoteMeter]:
    """Return the meters without repeated ballots, and with each holder's tasks at the first ballot."""
    shown, seen, tasks = [], set[HolderBallot](), dict(waiting)
    for meter in meters:
        new = [each for each in meter.ballots if each not in seen]
        ballots = tuple(replace(each, waiting=tasks.pop(each.node_id, None)) for each in new)
        repeated = tuple(each.name for each in meter.ballots if each in seen)
        shown.append(replace(meter, ballots=ballots, listed_above=repeated))
        seen.update(new)
    return shown


def _message_details(request: TssRequest) -> tuple[sign_details.MessageDetails, ...]:
    try:
        return sign_details.load_message_details(request)
    except CanonicalError, WireError:
        return ()  # The page reports separately that the documents are corrupt.


def context(viewer: Viewer, request: TssRequest) -> dict[str, Any]:
    """Return the context of the whole request page.

    If the stored documents are corrupt, `damage` gives the reason and the page offers no way to approve.
    """
    live = live_context(viewer, request)
    summary: IntentSummary | None = live["meaning"]
    return {
        **live,
        **(_summary_context(request) if summary else {}),
        **(_digest_context(summary.digest) if summary else {}),
        "members": named_members(request, summary) if summary else (),
        "has_long_book_change": summary is not None
        and (
            sum(change.in_book for change in summary.changes) >= MAX_ADDRESS_BOOK_ROWS
            or has_unlisted_previews(summary.changes)
        ),
        "bulk": find_bulk_position(viewer, request),
        "may_comment": viewer.may_comment_on(request),
        "note": request.description,
        "note_warnings": sanitize_text(request.description).warnings,
        "asked": summary.intent.requester if summary else None,
        "risks": risk_warnings.collect_warnings(request) if summary and live["is_open"] else (),
        "receipt": account_urls.receipt_url(request) if _voted_by_passkey(viewer, request) else "",
        "machine": diagrams.state_machine(request.state),
        "replacing": load_replacement_links(request)
        if summary and request.type == RequestType.SIGN
        else None,
    }


def _summary_context(request: TssRequest) -> dict[str, Any]:
    """Return the context of the approval summary. Without a summary, the page offers no way to approve."""
    try:
        return {"summary": summaries.load_approval_summary(request)}
    except (MPCError, WireError) as error:
        return {"damage": str(error), "deciding": None, "is_live": False}


def book_changes_context(request: TssRequest, page_number: str | None) -> dict[str, Any]:
    """Return the context of one page of the address book's changes, of which a summary has only the first."""
    try:
        documents = summaries.load_documents(request)
        book = (documents.new_policy or documents.policy).book
        changes = address_book_changes(documents.policy.book, book)
        page = Paginator(changes, MAX_ADDRESS_BOOK_ROWS).get_page(page_number)
        return {"tss_request": request, "page": page, "changes": add_previews(page, book.loader)}
    except (CanonicalError, WireError) as error:
        return {"tss_request": request, "damage": str(error)}


def _own_decision_text(meters: tuple[VoteMeter, ...]) -> str:
    """Return a sentence about the viewer's decision, or "" if they made none or their holders disagree."""
    decisions = {
        Decision(ballot.decision)
        for meter in meters
        for ballot in meter.ballots
        if ballot.mine and ballot.decision and not ballot.is_excluded
    }
    return _OWN_DECISION_TEXTS[decisions.pop()] if len(decisions) == 1 else ""


def _voted_by_passkey(viewer: Viewer, request: TssRequest) -> bool:
    own_ids = _list_own_ids(viewer, request)
    return any(row.kind == SignedBy.PASSKEY and row.voter_id in own_ids for row in get_approvals(request))


def _list_own_ids(viewer: Viewer, request: TssRequest) -> frozenset[str]:
    """Return the ids under which the viewer could vote: those of their nodes and of their memberships."""
    return viewer.member_ids.union(each.node_id for each in request.voters.all() if viewer.owns(each.node))


def live_ceremony_context(viewer: Viewer, request: TssRequest) -> dict[str, Any]:
    """Return the context of the ceremony page: the request's attempts, newest first, each with a diagram."""
    rows = request.ceremonies.order_by("-attempt")
    attempts = [ceremony_progress.load_progress(row) for row in rows]
    explanation = explain_request(request, viewer.limited.get(request.organisation_id))
    return {
        "tss_request": request,
        "explanation": explanation,
        "failure_help": failure_help.explain_failure(request, explanation),
        "status": payment_status.request_status(request),
        "is_open": request.state in OPEN_STATES,
        "is_live": request.state in OPEN_STATES,
        "attempts": [(attempt, diagrams.swim_lanes(attempt)) for attempt in attempts],
        "say": attempts[0].summary if attempts and attempts[0].running else explanation["summary"],
    }


def vote_meters(viewer: Viewer, request: TssRequest) -> tuple[VoteMeter, ...]:
    """Return the progress of the request's votes. Prefetch `voters` with their owners, and `approvals`."""
    decisions = get_holder_decisions(request)
    signatures: dict[str, list[VoteSignature]] = {}
    for row in sorted(get_approvals(request), key=lambda row: row.received_at):
        signature = VoteSignature(row.decision, row.kind, row.reason, row.received_at)
        signatures.setdefault(row.voter_id, []).append(signature)
    names, own_ids = get_voter_names(request), _list_own_ids(viewer, request)

    def ballot(node_id: str, tally: Tally) -> HolderBallot:
        decision = decisions.get(node_id, "")
        return HolderBallot(
            names.get(node_id, node_id),
            node_id,
            decision,
            tuple(signatures.get(node_id, ())),
            node_id in tally.counting or decision in (Decision.REJECT, Decision.WITHDRAW),
            node_id in own_ids,
            is_excluded=node_id in request.excluded_nodes.split(),
        )

    return tuple(
        VoteMeter(
            tally.vote.side,
            len(tally.received),
            tally.vote.needed,
            tuple(ballot(node_id, tally) for node_id in tally.vote.node_ids),
            vote_title(request, tally.vote.side),
        )
        # The people outside the group come first, because the signers may wait for them.
        for tally in sorted(tallies_or_empty(request, decisions), key=lambda each: each.vote.side != OUTSIDE)
    )


@dataclass(frozen=True)
class NamedMember(MemberChange):
    """A member of the roster, with its fingerprint and its display name, which is not part of the intent."""

    fingerprint: str
    name: str


def named_members(request: TssRequest, summary: IntentSummary) -> tuple[NamedMember, ...]:
    """Return the members that the request affects, with their names and fingerprints."""
    names = summaries.load_node_names(request, summary.members)
    return tuple(
        NamedMember(
            member.node_id,
            member.service,
            member.fate,
            fingerprints.node_fingerprint(member.node_id),
            names.get(member.node_id, ""),
        )
        for member in summary.members
    )


def _digest_context(digest: str) -> dict[str, Any]:
    """Return the context that shows a digest as a fingerprint and as a QR code."""
    return {
        "digest": digest,
        "digest_qr": fingerprints.qr_code_svg(digest, "QR code of the digest"),
    }


def _list_timeline(
    request: TssRequest, entries: list[TimelineEntry], ceremonies: list[Ceremony], names: dict[str, str]
) -> list[dict[str, Any]]:
    """Return the context of the timeline, which leaves out the reasons that the page has already given."""
    blamed = {each.pk: ceremony_progress.list_blamed(each) for each in ceremonies}
    given, rows = {request.state_reason} if request.state == State.FAILED else set(), []
    for entry in entries:
        detail = dict(entry.get("detail", {}))
        if detail.get("code") == WRONG_CODE:
            continue
        reason = detail.get("reason", "")
        detail["reason"] = "" if reason in given else name_nodes(audit_names.name_actors(reason), request)
        if entry["kind"] == "ceremony_ended":
            detail["blamed_node_ids"] = blamed.get(detail["session_id"])
        if entry["kind"] == "ceremony_ended" or entry.get("state") == State.FAILED:
            given.add(reason)
        rows.append(_timeline_entry(entry, detail, names))
    return rows


def _timeline_entry(entry: TimelineEntry, detail: dict[str, Any], names: dict[str, str]) -> dict[str, Any]:
    """Return the context of one timeline entry. `names` maps node ids and audit log labels to names."""
    details = [str(detail[name]) for name in ("ended", "reason") if detail.get(name)]
    if entry["kind"] == "introduced":
        details.append(names.get(detail["node"], detail["node"]))
    if "round" in detail and entry["kind"] == "round_complete":
        details.append(f"round {detail['round']}")
    if "attempt" in detail:
        details.append(f"attempt {detail['attempt']}")
    if blamed := detail.get("blamed_node_ids"):
        details.append("blamed " + ", ".join(names.get(node_id, node_id) for node_id in blamed))
    actor = entry.get("actor", "")
    who = entry.get("name") or names.get(actor) or _ACTOR_NAMES.get(actor.partition(":")[0], actor)
    # The entry already says what was done and by whom, so a reason such as "rejected by Ann: ..." is cut.
    repeated = re.compile(rf"\A\w+ by (?:the \w+ key “)?{re.escape(who)}”?(?:: |\Z)")
    details = [text for each in details if (text := repeated.sub("", each))]
    return {
        "time": datetime.fromtimestamp(entry["time"] / 1000, tz=UTC),
        "what": labels.label_for(entry["kind"]) + (" with a passkey" if detail.get("passkey") else ""),
        # Every event records the state of the request, but only a transition is about that state.
        "state": entry.get("state", "") if entry["kind"] == "transition" else "",
        "who": who,
        "by_node": entry["kind"] == "refused",
        "details": ", ".join(details),
        "text": sanitize_text(detail["text"], MAX_COMMENT) if "text" in detail else None,
    }


# Display names for actors that have no row of their own.
_ACTOR_NAMES = {"system": "the coordinator"}
