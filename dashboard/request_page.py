"""Everything that the page of one request shows."""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from audit import names as audit_names
from dashboard import (
    acts,
    answers,
    ceremony,
    fingerprints,
    messages,
    passkeys,
    pictures,
    risks,
    sentences,
    words,
)
from dashboard.deciding import deciding
from dashboard.replacing import replacing
from dashboard.text import neutral
from dashboard.viewers import Viewer
from tss.models import OPEN_STATES, Ceremony, Decision, RequestType, SignedBy, State, TssRequest, Voter
from tss.reading.dossier import evidence, names_by_node
from tss.reading.explain import explain
from tss.reading.timeline import timeline
from tss.representation import readable_tallies
from tss.requests.approvals import approvals_of
from tss.votes import Tally, decisions_of
from vaults.models import ApiKey
from wire.canonical import CanonicalError
from wire.electorate import SOURCE
from wire.fields import WireError
from wire.meaning import Meaning, MemberChange

_EXPIRY = {
    State.AWAITING_APPROVAL: "Then it expires: nothing happens, and a new request is needed.",
    State.APPROVED: "If it has not started by then it expires and nothing happens.",
    State.RUNNING: "It has started, so it no longer expires; the ceremony has its own deadline.",
}

_OWN_WORDS = {
    Decision.APPROVE: "You have approved.",
    Decision.REJECT: "You have rejected this.",
    Decision.WITHDRAW: "You have taken your approval back.",
}


@dataclass(frozen=True)
class Signature:
    """What a holder signed. key: node or passkey."""

    decision: str
    key: str
    reason: str
    time: datetime


@dataclass(frozen=True)
class Ballot:
    """One holder in one vote. decision: "" while it is open, also where a signature is still lacking; counts:
    whether its approval would count."""

    name: str
    node_id: str
    decision: str
    signatures: tuple[Signature, ...]
    counts: bool
    mine: bool


@dataclass(frozen=True)
class Meter:
    """One vote. side: source or target; type: of the request."""

    side: str
    have: int
    need: int
    ballots: tuple[Ballot, ...]
    type: str

    @property
    def title(self) -> str:
        if self.type == RequestType.ERASE:
            return "Holders of the Main group"
        if self.type == RequestType.SIGN:
            return "Holders who may sign"
        return "Holders who give" if self.side == SOURCE else "Holders who receive or keep"


def live_context(viewer: Viewer, request: TssRequest) -> dict[str, Any]:
    """What changes while somebody looks."""
    explanation = explain(request)
    names = names_by_node(request)
    entries = timeline(request)["entries"]
    labels = audit_names.of(entry.get("actor", "") for entry in entries)
    ceremonies = list(request.ceremonies.order_by("-attempt"))
    try:
        meaning, damage = sentences.meaning(request), ""
    except (CanonicalError, WireError) as error:
        meaning, damage = None, str(error)
    votes, signed = meters(viewer, request), _messages(request)
    return {
        "tss_request": request,
        "meaning": meaning,
        "damage": damage,
        "explanation": explanation,
        "answer": answers.answer(request, explanation),
        "deciding": deciding(viewer, request) if meaning else None,
        "digest_groups": fingerprints.groups(meaning.digest) if meaning else (),
        "less_protection": meaning is not None and any(change.alarm for change in meaning.changes),
        "vault_name": request.vault.name,
        "acts": acts.of_request(viewer, request, unfinished=any(each.unfinished for each in signed)),
        "meters": votes,
        "own_word": _own_word(votes),
        "signed_messages": signed,
        "expiry": _EXPIRY.get(State(request.state), ""),
        "is_open": request.state in OPEN_STATES,
        "progress": ceremony.progress(ceremonies[0]) if ceremonies else None,
        "timeline": [_entry(entry, names | labels) for entry in entries],
        "evidence": evidence(request)["evidence"],
    }


def _messages(request: TssRequest) -> tuple[messages.SignedMessage, ...]:
    try:
        return messages.messages(request)
    except (CanonicalError, WireError):
        return ()  # the page says that the documents are damaged


def context(viewer: Viewer, request: TssRequest) -> dict[str, Any]:
    """The whole page; `damage` says why the documents cannot be shown, and then nothing can be approved."""
    live = live_context(viewer, request)
    meaning: Meaning | None = live["meaning"]
    return {
        **live,
        **(_fingerprint(meaning.digest) if meaning else {}),
        "members": members(request, meaning) if meaning else (),
        "note": request.description,
        "note_warnings": neutral(request.description).warnings,
        "asked": _asked(request, meaning),
        "risks": risks.risks(request, _uncounted(live["meters"])) if meaning else (),
        "vote_script": passkeys.script(),
        "receipt": passkeys.receipt_of(request) if _voted_by_passkey(viewer, request) else "",
        "machine": pictures.state_machine(request.state),
        "replacing": replacing(request) if meaning and request.type == RequestType.SIGN else None,
    }


def _uncounted(meters: tuple[Meter, ...]) -> list[str]:
    return sorted({each.name for meter in meters for each in meter.ballots if not each.counts})


def _own_word(meters: tuple[Meter, ...]) -> str:
    """What the viewer has decided, "" for nothing."""
    said = {
        Decision(each.decision) for meter in meters for each in meter.ballots if each.mine and each.decision
    }
    return _OWN_WORDS[said.pop()] if len(said) == 1 else ""


def _voted_by_passkey(viewer: Viewer, request: TssRequest) -> bool:
    mine = {voter.node_id for voter in request.voters.all() if viewer.owns(voter.node)}
    return any(row.kind == SignedBy.PASSKEY and row.node_id in mine for row in approvals_of(request))


def live_ceremony_context(request: TssRequest) -> dict[str, Any]:
    """The attempts of a request, the newest first, each with its picture."""
    rows = Ceremony.objects.filter(request=request).order_by("-attempt")
    attempts = [ceremony.progress(row) for row in rows]
    explanation = explain(request)
    return {
        "tss_request": request,
        "explanation": explanation,
        "answer": answers.answer(request, explanation),
        "is_open": request.state in OPEN_STATES,
        "attempts": [(each, pictures.swim_lanes(each)) for each in attempts],
        "say": attempts[0].summary if attempts and attempts[0].running else explanation["summary"],
    }


def meters(viewer: Viewer, request: TssRequest) -> tuple[Meter, ...]:
    """How each vote stands; reads `voters` with owners and `approvals`."""
    decisions = decisions_of(request)
    signatures: dict[str, list[Signature]] = {}
    for row in sorted(approvals_of(request), key=lambda row: row.received_at):
        signature = Signature(row.decision, row.kind, row.reason, row.received_at)
        signatures.setdefault(row.node_id, []).append(signature)
    voters = {voter.node_id: voter for voter in request.voters.all()}
    mine = {node_id for node_id, voter in voters.items() if viewer.owns(voter.node)}

    def ballot(node_id: str, tally: Tally) -> Ballot:
        decision = decisions.get(node_id, "")
        return Ballot(
            voters[node_id].name if node_id in voters else node_id,
            node_id,
            decision,
            tuple(signatures.get(node_id, ())),
            node_id in tally.counting or decision in (Decision.REJECT, Decision.WITHDRAW),
            node_id in mine,
        )

    return tuple(
        Meter(
            tally.vote.side,
            len(tally.received),
            tally.vote.needed,
            tuple(ballot(node_id, tally) for node_id in tally.vote.node_ids),
            request.type,
        )
        for tally in readable_tallies(request, decisions)
    )


@dataclass(frozen=True)
class NamedMember(MemberChange):
    """A member with its fingerprint and what this site calls it, which the intent does not say."""

    words: str
    name: str


def members(request: TssRequest, meaning: Meaning) -> tuple[NamedMember, ...]:
    names = {voter.node_id: _name(voter) for voter in request.voters.all()}
    return tuple(
        NamedMember(
            each.node_id,
            each.service,
            each.fate,
            fingerprints.node_words(each.node_id),
            names.get(each.node_id, ""),
        )
        for each in meaning.members
    )


def _name(voter: Voter) -> str:
    """The holder's name; the node's too where that has another, as after a replacement."""
    return voter.name if voter.name == voter.node.name else f"{voter.name} (node {voter.node.name})"


def _fingerprint(digest: str) -> dict[str, Any]:
    return {
        "digest": digest,
        "digest_words": fingerprints.words(bytes.fromhex(digest)).split(),
        "digest_qr": fingerprints.qr(digest, "QR code of the digest"),
    }


def _asked(request: TssRequest, meaning: Meaning | None) -> dict[str, Any]:
    """Who asked, by the intent: a member or a robot of the organisation, and the key that signed."""
    if meaning is None:
        return {}
    requester = meaning.intent.requester
    key = ApiKey.objects.filter(public_key=requester.api_key).first() if requester.api_key else None
    member = request.requester_member
    return {
        "kind": requester.kind,
        "id": requester.id,
        "name": member.name if member else "",
        "api_key": requester.api_key,
        "key_name": key.name if key else "",
        "key_revoked_at": key.revoked_at if key else None,
    }


def _entry(entry: dict[str, Any], known: dict[str, str]) -> dict[str, Any]:
    """A line of the timeline for people. known: names by node id, and by label of the audit log."""
    detail = entry.get("detail", {})
    said = [str(detail[name]) for name in ("ended", "reason") if detail.get(name)]
    if entry["kind"] == "introduced":
        said.append(known.get(detail["node"], detail["node"]))
    if "round" in detail and entry["kind"] == "round_complete":
        said.append(f"round {detail['round']}")
    if "attempt" in detail:
        said.append(f"attempt {detail['attempt']}")
    if blamed := detail.get("blamed_node_ids"):
        said.append("blamed " + ", ".join(known.get(each, each) for each in blamed))
    actor = entry.get("actor", "")
    return {
        "time": datetime.fromtimestamp(entry["time"] / 1000, tz=UTC),
        "what": words.name_of(entry["kind"]),
        "state": entry.get("state", ""),
        "who": entry.get("name") or known.get(actor) or _SITE.get(actor.partition(":")[0], actor),
        "words": ", ".join(said),
    }


# Who acts without a name of its own.
_SITE = {"system": "the site"}
