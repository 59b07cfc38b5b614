"""The holders for whom a request waits, and what each of them must do next."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from quorate.console.actions import PAIRING, ActionLink
from quorate.console.permissions import Viewer
from quorate.status.node_setup import may_get_code, node_page_url
from tss.ceremonies.failure_reasons import name_nodes
from tss.documents import parse_intent
from tss.models import OPEN_STATES, Refusal, SignedBy, State, TssRequest, Voter
from tss.reports.advice import advise, get_code, load_current_refusals
from tss.reports.advice_table import ADVICE, DECIDE_ON_NODE, NO_ANCHOR, UNKNOWN, UNPINNED
from tss.reports.explanation import find_needed_version
from tss.requests.replaced_nodes import REFRESH_NEEDED
from tss.responses import Explanation
from tss.vote_tally import Tally, find_missing_signatures


@dataclass(frozen=True)
class HolderTask:
    """One thing that a holder must do. `link` leads to the holder's node, and works only on its machine."""

    text: str
    link: ActionLink | None = None


@dataclass(frozen=True)
class WaitingHolder:
    """A holder for whom a request waits.

    `problems` are short labels for what prevents the holder from approving, such as "offline". `has_refused`
    is true if the node reported one of them.
    """

    problems: tuple[str, ...]
    tasks: tuple[HolderTask, ...]
    has_refused: bool


def list_waiting_holders(
    viewer: Viewer, request: TssRequest, tallies: Sequence[Tally], explanation: Explanation
) -> dict[str, WaitingHolder]:
    """Return the holders for whom the request waits, by node id.

    Prefetch `voters` with their nodes' owners, and `approvals`.
    """
    if request.state not in OPEN_STATES:
        return {}
    is_voting = request.state == State.AWAITING_APPROVAL
    undecided = set[str]()
    for tally in (tally for tally in tallies if not tally.won):
        undecided |= set(tally.counting) - set(tally.received)
    # Once the votes are won, only the holders who approved take part.
    involved = undecided if is_voting else {node_id for tally in tallies for node_id in tally.received}
    refusals, lacking = load_current_refusals(request), find_missing_signatures(request)
    holders = {}
    for voter in (voter for voter in request.voters.all() if voter.node_id in involved):
        codes = {each["code"] for each in explanation["waiting_for"] if voter.node_id in each["node_ids"]}
        refusal = refusals.get(voter.node_id)
        refusal = refusal if refusal and get_code(refusal) != DECIDE_ON_NODE else None
        found = list(_find_problems(request, voter, codes, refusal))
        tasks = [task for _, task in found]
        cannot_sign = refusal is not None and refusal.code == REFRESH_NEEDED
        # The page already says who has not voted, so only the viewer is asked to review the request.
        if is_voting and not cannot_sign and (voter.node_id in lacking or viewer.owns(voter.node)):
            tasks.append(
                _approval_task(
                    request,
                    lacking.get(voter.node_id, ""),
                    gets_no_code=not may_get_code(request, voter.node, refusals.get(voter.node_id)),
                )
            )
        elif "round" in codes and not tasks:
            tasks.append(HolderTask("Keep the node running. Its next message has not arrived yet."))
        if tasks or is_voting:
            problems = tuple(label for label, _ in found if label)
            holders[voter.node_id] = WaitingHolder(problems, tuple(tasks), refusal is not None)
    return holders


def _find_problems(
    request: TssRequest, voter: Voter, codes: set[str], refusal: Refusal | None
) -> Iterator[tuple[str, HolderTask]]:
    """Yield the label and the remedy of each problem of a node. `codes` are its wait reasons."""
    if "node_offline" in codes:
        seen = voter.node.last_seen_at
        since = f"It was last seen at {seen:%Y-%m-%d %H:%M:%S} UTC." if seen else "It has never connected."
        yield "offline", HolderTask(f"Start the node's computer. {since}")
    if "software_too_old" in codes:
        version = find_needed_version(request)
        yield "upgrade needed", HolderTask(f"Upgrade the node to version {version} or newer.")
    if refusal is not None:
        yield from _explain_refusal(request, refusal)


def _explain_refusal(request: TssRequest, refusal: Refusal) -> Iterator[tuple[str, HolderTask]]:
    link = PAIRING if refusal.code in (NO_ANCHOR, UNPINNED) else None
    # A node that has approved knew everybody then. Pairing cannot pin what its holder has unpinned since.
    has_approved = any(
        row.node_id == refusal.node_id and row.kind == SignedBy.NODE for row in request.approvals.all()
    )
    if has_approved or parse_intent(request.intent).export:
        link = link and ActionLink("Compare fingerprints", node_page_url("/holders"))
    elif link:
        text = "Meet the other holders in one call, and compare the code that the nodes' pages show."
        if refusal.code == UNPINNED:
            text += " A node that was unpinned must be pinned again under “Other holders”."
        yield "not paired yet", HolderTask(text, link)
        return
    advice = advise(request, refusal.code, [refusal.node_id])["message"]
    text = f"The node reported: “{name_nodes(refusal.message, request)}”. {advice}"
    yield ADVICE.get(refusal.code, UNKNOWN).label, HolderTask(text, link)
    if refusal.code == NO_ANCHOR:
        # A node reports only its first reason, so the coordinator cannot know yet whether pins are missing.
        text = "Compare fingerprints with the holders under “Other holders” on the node's page."
        yield "", HolderTask(text, PAIRING)


def _approval_task(request: TssRequest, missing_signature: str, *, gets_no_code: bool) -> HolderTask:
    """Return the task of approving. `missing_signature` is the half that an approval still lacks, or ""."""
    if missing_signature == SignedBy.PASSKEY:
        return HolderTask("The node has approved. Approve with the passkey on this page too.")
    link = ActionLink("Review on my node", node_page_url(f"/request/{request.digest}"))
    if missing_signature == SignedBy.NODE:
        how = "Approve" if gets_no_code else "Enter the node's confirmation code, or approve"
        return HolderTask(f"The passkey has approved. {how} on the node's page.", link)
    return HolderTask("Review the request, and approve or reject it.", link)
