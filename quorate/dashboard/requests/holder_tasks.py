"""The holders for whom a request waits, and what each of them must do next."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from quorate.dashboard.actions import ActionLink, joining_link, pairing_links
from quorate.dashboard.onboarding.node_setup import can_pair, node_page_url
from quorate.dashboard.permissions import Viewer
from tss.documents import parse_intent
from tss.models import OPEN_STATES, Refusal, SignedBy, State, TssRequest, Voter
from tss.requests.replaced_nodes import REFRESH_NEEDED
from tss.responses import Explanation
from tss.vote_tally import Tally, find_missing_signatures

_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC")
# These refusal codes of a node have their own advice. Any other refusal is quoted.
_NO_ANCHOR, _UNPINNED, _DELAYED, _NO_RULE = "no_anchor", "unpinned_node", "delayed", "no_rule"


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
    refusals, lacking = _load_current_refusals(request), find_missing_signatures(request)
    holders = {}
    for voter in (voter for voter in request.voters.all() if voter.node_id in involved):
        codes = {each["code"] for each in explanation["waiting_for"] if voter.node_id in each["node_ids"]}
        found = list(_find_problems(request, voter, codes, refusals.get(voter.node_id)))
        tasks = [task for _, task in found]
        cannot_sign = voter.node_id in refusals and refusals[voter.node_id].code == REFRESH_NEEDED
        # The page already says who has not voted, so only the viewer is asked to review the request.
        if is_voting and not cannot_sign and (voter.node_id in lacking or viewer.owns(voter.node)):
            tasks.append(_approval_task(request, lacking.get(voter.node_id, "")))
        elif "round" in codes and not tasks:
            tasks.append(HolderTask("Keep the node running. Its next message has not arrived yet."))
        if tasks or is_voting:
            problems = tuple(label for label, _ in found if label)
            holders[voter.node_id] = WaitingHolder(problems, tuple(tasks), voter.node_id in refusals)
    return holders


def _load_current_refusals(request: TssRequest) -> dict[str, Refusal]:
    """Return the refusals by node id. A node never retracts a refusal, but a later approval ends it."""
    approved_at = {
        row.node_id: row.received_at for row in request.approvals.all() if row.kind == SignedBy.NODE
    }
    return {
        refusal.node_id: refusal
        for refusal in request.refusals.all()
        if refusal.node_id not in approved_at or approved_at[refusal.node_id] < refusal.received_at
    }


def _find_problems(
    request: TssRequest, voter: Voter, codes: set[str], refusal: Refusal | None
) -> Iterator[tuple[str, HolderTask]]:
    """Yield the label and the remedy of each problem of a node. `codes` are its wait reasons."""
    if "node_offline" in codes:
        seen = voter.node.last_seen_at
        since = f"It was last seen at {seen:%Y-%m-%d %H:%M:%S} UTC." if seen else "It has never connected."
        yield "offline", HolderTask(f"Start the node's computer. {since}")
    if "software_too_old" in codes:
        version = parse_intent(request.intent).min_software
        yield "upgrade needed", HolderTask(f"Upgrade the node to version {version} or newer.")
    if refusal is not None:
        yield from _explain_refusal(request, refusal)


def _explain_refusal(request: TssRequest, refusal: Refusal) -> Iterator[tuple[str, HolderTask]]:
    nodes = [voter.node for voter in request.voters.all() if voter.source or voter.target]
    compare = pairing_links(*nodes)[0]
    if refusal.code in (_NO_ANCHOR, _UNPINNED) and all(map(can_pair, nodes)):
        text = "Meet the other holders in one call, and compare the code that the nodes' pages show."
        yield "not paired yet", HolderTask(text, compare)
    elif refusal.code == _NO_ANCHOR:
        text = (
            "Join the vault: open this request on the node's page, and compare the vault's fingerprint with "
            "a current holder by telephone or in person. That holder finds it under “Vaults” on their node's "
            "page."
        )
        yield "has not joined the vault", HolderTask(text, joining_link(request.vault_id, nodes))
        # A node reports only its first reason, so the coordinator cannot know yet whether pins are missing.
        text = (
            "Compare fingerprints with the holders that are listed under “Other holders” on the node's page."
        )
        yield "", HolderTask(text, compare)
    elif refusal.code == _UNPINNED:
        # The message may be truncated, so the advice refers to the complete list on the node's page.
        names = [voter.node.name for voter in request.voters.all() if voter.node_id in refusal.message]
        text = (
            f"The node reported that it has not pinned {', '.join(names) or 'another node'}. Open “Other "
            "holders” on the node's page, and compare fingerprints by telephone or in person."
        )
        yield "fingerprints not compared", HolderTask(text, compare)
    elif refusal.code == _DELAYED:
        time = _TIME.search(refusal.message)
        text = (
            f"Wait until {time[0] if time else 'the delay has passed'}. The node's rules delay this request, "
            "so that the other holders have time to object."
        )
        yield "delayed", HolderTask(text)
    elif refusal.code == _NO_RULE:
        text = f"Allow this request in the node's rules (policy.toml). The node reported: “{refusal.message}”"
        yield "not allowed by its rules", HolderTask(text)
    else:
        text = f"Resolve the problem that the node reported: “{refusal.message}”"
        yield "refused", HolderTask(text)


def _approval_task(request: TssRequest, missing_signature: str) -> HolderTask:
    """Return the task of approving. `missing_signature` is the half that an approval still lacks, or ""."""
    if missing_signature == SignedBy.PASSKEY:
        return HolderTask("The node has approved. Approve with the passkey on this page too.")
    link = ActionLink("Review on my node", node_page_url(f"/request/{request.digest}"))
    if missing_signature == SignedBy.NODE:
        text = "The passkey has approved. Enter the node's confirmation code, or approve on the node's page."
        return HolderTask(text, link)
    return HolderTask("Review the request, and approve or reject it.", link)
