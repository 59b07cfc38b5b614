"""Help text for an unsuccessful request: whether the key is safe, and what the user should do next."""

from dataclasses import dataclass

from tss.models import CeremonyState, State, TssRequest
from tss.responses import Explanation
from wire.intent import KEY_CREATION_TYPES

_ENDED_WITHOUT_RUNNING = (State.REJECTED, State.EXPIRED, State.CANCELLED, State.UNSATISFIABLE)


@dataclass(frozen=True)
class FailureHelp:
    """The help for an unsuccessful request. `safe` is true if the key is unchanged; `reason` says why."""

    safe: bool
    reason: str
    next_step: str


def explain_failure(request: TssRequest, explanation: Explanation) -> FailureHelp | None:
    """Return the help for a request that ended without success, or None for any other request.

    `explanation` is the result of `tss.reports.explanation.explain_request` for the request.
    """
    next_step = explanation["next"]
    if request.state in _ENDED_WITHOUT_RUNNING:
        return FailureHelp(
            True, "No share was made, moved or erased: everything is as it was before.", next_step
        )
    if request.state != State.FAILED:
        return None
    if explanation["evidence"]:
        next_step = (
            f"Somebody signed two things that cannot both be honest: read the evidence below. {next_step}"
        )
    ceremonies = list(request.ceremonies.all())
    if any(ceremony.state == CeremonyState.STALLED for ceremony in ceremonies):
        reason = (
            "All holders have prepared their new shares and none was erased. "
            + _describe_old_shares(request)
            + " Keep every node and its data as they are until the ceremony is completed."
        )
        return FailureHelp(True, reason, next_step)
    if any(ceremony.proven for ceremony in ceremonies):
        next_step = (
            "A node was proved to have broken the protocol: ask its operator before anything else. "
            f"{next_step}"
        )
    return FailureHelp(True, _describe_old_shares(request), next_step)


def _describe_old_shares(request: TssRequest) -> str:
    """Return a sentence about what the failure means for the key's existing shares."""
    if request.type in KEY_CREATION_TYPES:
        return "There is no key yet, so nothing can be lost: do not fund any address of it."
    return (
        "The shares that were in use before still are, and work as before: a share is erased only behind the "
        "certificate of its successor, and there is none (R26)."
    )
