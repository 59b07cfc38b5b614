"""The reason of a failed attempt: its code, and its text with holders' names in place of ids.

The code is derived from the stored ceremony, so that the failures of earlier releases have one too.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from tss.archive import list_participants
from tss.models import Ceremony, Refusal, TssRequest
from vaults.models import Node
from wire.holders.holder_card import NODE_ID_PREFIX

STALLED_PREFIX = "all holders have stored their new key shares, but "
# One of these follows a holder's name.
REFUSED = "'s node refused to take part: "
ABORTED = " aborted the ceremony "
ABANDONED = " abandoned the new key share"
# A node that refuses with these codes has no valid share to deal from, but can still receive a share (R30).
CANNOT_DEAL = ("quarantined", "no_share")

_NODE_ID = re.compile(rf"\b{NODE_ID_PREFIX}[1-9A-HJ-NP-Za-km-z]{{40,44}}\b")
# A node cuts a long message, so the last fingerprint or id may be incomplete.
_FINGERPRINTS = re.compile(
    r"(?: with fingerprint|: shown|, pinned)(?: [0-9a-f]{4}\b){1,16}(?: [0-9a-f]{0,3}(?=\.?$))?"
    rf"|; {NODE_ID_PREFIX}\w*(?: w[a-z ]*\w{{0,3}})?(?=\.?$)"
)
_NODE_CODE = re.compile(r"\(([a-z0-9_]{1,64})\)(?:; .* blames .*|; one of the signers .*)?$")


class FailureCode(StrEnum):
    """The causes of a failed attempt that the coordinator finds itself. Any other cause has a node's code."""

    NODE_OFFLINE = "node_offline"
    TIMED_OUT = "timed_out"
    PROTOCOL_VIOLATION = "protocol_violation"
    PEER_BANNED = "banned_peer"
    SHARE_ABANDONED = "share_abandoned"
    INVALID_RESULT = "invalid_result"
    OVERTAKEN = "overtaken"
    DATABASE_RESTORED = "database_restored"
    COORDINATOR_ERROR = "coordinator_error"
    RESULT_UNUSABLE = "result_unusable"


# A node chooses its own code, and must not pass off an accusation as a proof. Only bans come from nodes.
_OWN_FINDINGS = frozenset(FailureCode) - {FailureCode.PEER_BANNED}
_BY_REASON = {
    r".*(, who went offline|while no node could reach the coordinator)$": FailureCode.NODE_OFFLINE,
    r"the ceremony .* while waiting for |the coordinator is still waiting for ": FailureCode.TIMED_OUT,
    r"the (ceremony .* its|nodes') messages do not produce a valid ": FailureCode.INVALID_RESULT,
    r"request \w+ went ahead without ": FailureCode.OVERTAKEN,
    r"the database was restored": FailureCode.DATABASE_RESTORED,
    r"the coordinator had an internal error": FailureCode.COORDINATOR_ERROR,
}


@dataclass(frozen=True)
class Failure:
    """The cause of a failed attempt, and the nodes that it concerns.

    `is_declined` means that the node said itself that it does not go on, so that nobody is to blame.
    """

    code: str
    node_ids: tuple[str, ...]
    is_declined: bool = False


def classify_failure(ceremony: Ceremony) -> Failure:
    """Return the cause of a failed or stalled ceremony."""
    reason, blamed = ceremony.reason.removeprefix(STALLED_PREFIX), tuple(ceremony.blamed_node_ids)
    if ceremony.proven:
        return Failure(FailureCode.PROTOCOL_VIOLATION, blamed)
    code = match[1] if (match := _NODE_CODE.search(reason)) else ""
    # The writers put the name first, so a node's own text cannot pass for another kind of failure.
    for member in list_participants(ceremony):
        if reason.startswith(member.name + REFUSED):
            # Earlier releases cut the code off a long reason.
            refusals = Refusal.objects.filter(request=ceremony.request_id, node__in=blamed)
            code = code or refusals.values_list("code", flat=True).first() or ""
            return Failure("" if code in _OWN_FINDINGS else code, blamed, True)
        if reason.startswith(member.name + ABORTED):
            node_ids = (member.node_id, *(each for each in blamed if each != member.node_id))
            return Failure("" if code in _OWN_FINDINGS else code, node_ids)
        if reason == member.name + ABANDONED:
            return Failure(FailureCode.SHARE_ABANDONED, blamed, True)
    found = (code for pattern, code in _BY_REASON.items() if re.match(pattern, reason))
    return Failure(next(found, "" if blamed else FailureCode.RESULT_UNUSABLE), blamed)


def find_node_ids(text: str) -> list[str]:
    """Return the node ids that a text mentions."""
    return _NODE_ID.findall(text)


def name_nodes(text: str, request: TssRequest) -> str:
    """Return a text about the request with names in place of node ids, and without fingerprints."""
    if not (mentioned := find_node_ids(text)):
        return text
    voters = {voter.node_id: voter.name for voter in request.voters.all()}
    # A replacement takes over the holder's name, so only the nodes' own names tell the two apart.
    names = {node_id: name for node_id, name in voters.items() if list(voters.values()).count(name) == 1}
    if others := set(mentioned) - names.keys():
        known = Node.objects.filter(pk__in=others, organisation=request.organisation_id)
        names = voters | dict(known.values_list("pk", "name"))
    return _NODE_ID.sub(lambda match: names.get(match[0], match[0]), _FINGERPRINTS.sub("", text))


def quote_node(
    message: str, code: str, request: TssRequest, participants: Mapping[int, str] | None = None
) -> str:
    """Return a node's message and code for a failure's reason, short enough that the code is not cut off."""
    names = participants or {}
    text = re.sub(r"\bparticipant (\d{1,3})\b", lambda match: names.get(int(match[1]), match[0]), message)
    text = name_nodes(text, request)
    return f"{text if len(text) <= 300 else text[:297] + '...'} ({code})"
