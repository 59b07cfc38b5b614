"""Help text for an unsuccessful request: whether the key is safe, and what the user should do next."""

from dataclasses import dataclass

from tss.models import STOPPED_STATES, CeremonyState, RequestType, State, TssRequest
from tss.responses import Explanation
from tss.services.resubmit import find_repetition
from wire.intents.intent import KEY_CREATION_TYPES

_MAY_BE_EXPORTED = (
    "The recipient may have the private key, because holders release their shares as soon as an Export "
    "starts. If you do not trust the recipient, move the funds to a new vault."
)


@dataclass(frozen=True)
class FailureHelp:
    """The help for an unsuccessful request. `reason` says why the key is `safe`, or why it may not be."""

    safe: bool
    reason: str
    next_step: str


def explain_failure(request: TssRequest, explanation: Explanation) -> FailureHelp | None:
    """Return the help for a request that ended without success, or None for any other request.

    `explanation` is the result of `tss.reports.explanation.explain_request` for the request.
    """
    next_step = explanation["next"]
    if find_repetition(request):
        next_step = "It has already been requested again, so continue with the new request."
    if request.state not in (State.FAILED, *STOPPED_STATES):
        return None
    if request.type == RequestType.EXPORT and request.ceremonies.exists():
        return FailureHelp(False, _MAY_BE_EXPORTED, next_step)
    if request.state in STOPPED_STATES:
        return FailureHelp(
            True, "No key share was created, moved or erased, so nothing has changed.", next_step
        )
    if explanation["evidence"]:
        next_step = (
            f"A node signed two conflicting messages. Read the evidence on the request's page. {next_step}"
        )
    ceremonies = list(request.ceremonies.all())
    if any(ceremony.state == CeremonyState.STALLED for ceremony in ceremonies):
        reason = (
            "All holders have stored their new shares, and no share was erased. "
            + _describe_old_shares(request)
            + " Do not change or remove any node or its data until the ceremony is complete."
        )
        return FailureHelp(True, reason, next_step)
    return FailureHelp(True, _describe_old_shares(request), next_step)


def _describe_old_shares(request: TssRequest) -> str:
    """Return a sentence about what the failure means for the key's existing shares."""
    if request.type in KEY_CREATION_TYPES:
        return "The vault has no key yet, so nothing can be lost. Do not send funds to any of its addresses."
    return (
        "The existing shares still work. A node erases a share only after the new share set has a "
        "certificate, and this request has not produced a certificate."
    )
