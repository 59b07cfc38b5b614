"""The progress view of a request that changes a vault: its steps, and what each holder must do."""

from collections.abc import Sequence
from dataclasses import dataclass

from quorate.console.permissions import Viewer
from quorate.console.requests.ceremony_progress import CeremonyProgress
from quorate.console.requests.follow_ups import FollowUp, list_follow_ups
from quorate.console.requests.holder_tasks import WaitingHolder, list_waiting_holders
from tss.documents import parse_intent
from tss.models import RequestType, State, TssRequest
from tss.reports.labels import label_for
from tss.representation import tallies_or_empty
from tss.responses import Explanation
from tss.vote_tally import Tally, count_minimum_voters
from vaults.models import GroupType
from wire.policy.required_approvals import OUTSIDE, SOURCE, RequiredVote

DONE, CURRENT, STOPPED, LATER = "done", "current", "stopped", "later"
_CEREMONY_LABELS: dict[str, str] = {
    RequestType.KEY_GEN: "Nodes generate the key",
    RequestType.EXPORT: "Nodes export the key",
    RequestType.ERASE: "The Main group proves that it works",
}


@dataclass(frozen=True)
class Step:
    """One step of a flow. `state` is `DONE`, `CURRENT`, `STOPPED` or `LATER`."""

    label: str
    state: str
    detail: str = ""


@dataclass(frozen=True)
class RequestProgress:
    """A request's progress. `waiting` is by node id. `follow_ups` is empty until the request succeeds."""

    steps: tuple[Step, ...]
    waiting: dict[str, WaitingHolder]
    follow_ups: tuple[FollowUp, ...]
    # The view explains these wait reasons holder by holder, so the status panel leaves them out.
    explained_codes = (
        "node_offline",
        "software_too_old",
        "node_refused",
        "decide_on_node",
        "signature_missing",
        "round",
        "erasure",
    )

    @property
    def has_refusal(self) -> bool:
        return any(holder.has_refused for holder in self.waiting.values())


def load_request_progress(
    viewer: Viewer, request: TssRequest, explanation: Explanation, ceremony: CeremonyProgress | None
) -> RequestProgress | None:
    """Return the progress of a request, or None for a Sign request or if its documents are corrupt.

    `ceremony` is the latest attempt. Prefetch `voters` with their nodes' owners, and `approvals`.
    """
    tallies = () if request.type == RequestType.SIGN else tallies_or_empty(request)
    if not tallies:
        return None
    return RequestProgress(
        tuple(_list_steps(request, tallies, explanation, ceremony)),
        list_waiting_holders(viewer, request, tallies, explanation),
        list_follow_ups(viewer, request, explanation) if request.state == State.SUCCEEDED else (),
    )


def work_steps(request_type: str) -> tuple[str, str, str]:
    """Return the labels of the steps that follow the submission: the vote, the ceremony and the end."""
    return (
        "Holders approve",
        _CEREMONY_LABELS.get(request_type, "Nodes create the new shares"),
        "Nodes erase their shares" if request_type == RequestType.ERASE else "Done",
    )


def vote_title(request: TssRequest, side: str) -> str:
    """Return the name of the voters on one side of a request, such as `SOURCE`."""
    if request.type == RequestType.SIGN:
        return "Main holders and approvers" if side == OUTSIDE else "Holders who can sign"
    if side != SOURCE:
        is_promotion = request.type == RequestType.ROLE_CHANGE
        return "Holders of the new Main group" if is_promotion else "Holders who receive a share"
    if request.source_group is not None and request.source_group.type == GroupType.RECOVERY:
        return "Holders of the Recovery group"
    # A RoleChange may since have turned a Main group into a Signing group, so the present type is not shown.
    return "Current holders" if request.type == RequestType.RESHARE else "Holders of the Main group"


def number_steps(labels: Sequence[str], current: int) -> list[Step]:
    """Return the steps of a flow that has reached the step with the index `current`."""
    return [
        Step(label, DONE if index < current else CURRENT if index == current else LATER)
        for index, label in enumerate(labels)
    ]


def _list_steps(
    request: TssRequest, tallies: Sequence[Tally], explanation: Explanation, ceremony: CeremonyProgress | None
) -> list[Step]:
    state, has_ceremony = request.state, parse_intent(request.intent).runs_ceremony
    vote_label, ceremony_label, end_label = work_steps(request.type)
    succeeded = state == State.SUCCEEDED
    if state == State.AWAITING_APPROVAL:
        vote = Step(vote_label, CURRENT, _describe_missing_approvals(tallies))
    elif succeeded or state == State.APPROVED or (has_ceremony and all(tally.won for tally in tallies)):
        vote = Step(vote_label, DONE)
    else:
        vote = Step(vote_label, STOPPED, label_for(state))
    steps = [Step("Requested", DONE), vote]
    if has_ceremony and vote.state == DONE:
        steps.append(_ceremony_step(ceremony_label, state, ceremony))
    elif has_ceremony:
        steps.append(Step(ceremony_label, LATER))
    if request.type == RequestType.ERASE and explanation["erasure"]:
        # An Erase succeeds when the Main group has given its proof. The other nodes erase their shares later.
        erasure = explanation["erasure"][0]
        count = f"{erasure['erased']} of {erasure['participants']} erased"
        return [*steps, Step(end_label, CURRENT if erasure["not_erased"] else DONE, count)]
    return [*steps, Step(end_label, DONE if succeeded else LATER)]


def _describe_missing_approvals(tallies: Sequence[Tally]) -> str:
    """Return how many more holders must approve. A holder who counts in both votes approves only once."""
    open_votes = [
        RequiredVote(tally.vote.side, _list_undecided(tally), tally.vote.needed - len(tally.received))
        for tally in tallies
        if not tally.won
    ]
    return f"{count_minimum_voters(open_votes)} more needed"


def _list_undecided(tally: Tally) -> tuple[str, ...]:
    return tuple(node_id for node_id in tally.counting if node_id not in tally.received)


def _ceremony_step(label: str, state: str, progress: CeremonyProgress | None) -> Step:
    if state == State.SUCCEEDED:
        return Step(label, DONE)
    if state == State.RUNNING and progress is not None:
        ceremony = progress.ceremony
        return Step(label, CURRENT, f"Round {min(ceremony.round + 1, ceremony.rounds)} of {ceremony.rounds}")
    if state in (State.APPROVED, State.RUNNING):
        return Step(label, CURRENT, "Waiting to start")
    return Step(label, STOPPED, label_for(state))
