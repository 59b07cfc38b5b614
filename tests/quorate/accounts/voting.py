"""Helpers that vote on a request with a passkey, as the web console's script does."""

from typing import Any

from tests.quorate.accounts.conftest import BrowserUser
from tss.models import TssRequest


def vote_options(
    person: BrowserUser, request: TssRequest, decision: str = "approve", **more: str
) -> tuple[int, Any]:
    return person.call(f"/account/requests/{request.id}/vote/options", {"decision": decision, **more})


def vote(
    person: BrowserUser, request: TssRequest, decision: str = "approve", reason: str = "", **changes: Any
) -> tuple[int, Any]:
    """Vote as vote.js does. `changes` override fields of the assertion or of the request body."""
    status, options = vote_options(person, request, decision, reason=reason)
    if status != 200:
        return status, options
    body = {
        "decision": decision,
        "reason": reason,
        "time": options["time"],
        "node_id": options["node_id"],
        "code": "",
    }
    body |= {name: changes.pop(name) for name in list(changes) if name in body}
    credential = changes.pop("by", person.device).get(options, **changes)
    return person.call(f"/account/requests/{request.id}/vote", {**body, "credential": credential})
