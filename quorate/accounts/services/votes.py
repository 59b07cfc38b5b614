"""Passkey votes, with which users approve or reject requests on behalf of their holders (R9)."""

import time
from dataclasses import dataclass
from functools import partial
from typing import Any

from django.contrib.auth.models import User
from nacl.signing import SigningKey

from foundation.app_settings import app_settings
from foundation.audit import throttle
from mpc.encoding import tagged_hash
from quorate.accounts.errors import AccountError, field_error
from quorate.accounts.models import Passkey
from quorate.accounts.services import passkeys, webauthn
from tss.documents import get_holder_cards, get_outside_voters, parse_intent
from tss.errors import ItemRefused
from tss.models import Approval, Decision, SignedBy, TssRequest
from tss.nodes import confirmation_codes
from tss.vote_tally import has_approved_otherwise
from tss.voting import passkey_votes
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Member, Node
from vaults.scopes import VOTING_ROLES
from wire.codec.canonical_json import CanonicalError, Json, canonical_bytes, check_value
from wire.codec.fields import WireError
from wire.holders.holder_card import HolderCard
from wire.policy.approvers import Approver
from wire.votes.passkey_approval import MAX_REASON, PasskeyApproval, build_challenge
from wire.votes.vote_checks import verify_passkey_for_intent
from wire.votes.webauthn_assertion import PasskeyError

# The length of the confirmation code that a node sends to its holder (R33).
CODE_DIGITS = 6
_RECEIPT_TAG = "quorate/receipt/v1"
_HTTP_STATUS = {
    "own_request": 403,
    "no_vote": 403,
    "unknown_digest": 404,
    "closed": 409,
    "already_decided": 409,
    "passkey_out_of_time": 409,
    "bad_time": 409,
}
_DECISION_MESSAGES = {
    "approve": "Your passkey approval was recorded. It counts once your node has also approved.",
    "reject": "You have rejected this request. It has ended, and your node will never take part.",
    "withdraw": "Your approval was withdrawn.",
}
_RELAYED_MESSAGE = "Sent to your node. Its response will appear on this page shortly."


@dataclass(frozen=True)
class VotingHolder:
    """A holder node for which a member may vote on a request. For a listed approver, `node` is None (R42)."""

    request: TssRequest
    member: Member
    node: Node | None

    @property
    def voter_id(self) -> str:
        return self.node.pk if self.node else str(self.member.pk)


def assertion_options(
    *,
    user: User,
    request_id: str,
    decision: str,
    reason: str,
    node_id: str,
    credential_id: str,
    session_credential_id: str,
) -> dict[str, Any]:
    """Return the `navigator.credentials.get` options with which the user's passkey signs a vote.

    If `node_id` is "", the first of the user's holders that has not voted is chosen. If `credential_id` (hex)
    is "", the passkey that opened the session (`session_credential_id`) is chosen, or else the most recently
    used passkey. Raises AccountError.
    """
    _check_reason(reason)
    holder = _next_voting_holder(user, request_id, node_id, decision)
    passkey = _choose_passkey(
        holder, user, credential_id or session_credential_id, required=bool(credential_id)
    )
    now = time.time_ns() // 1_000_000
    fields: dict[str, Any] = {
        "digest": bytes.fromhex(holder.request.digest),
        "decision": decision,
        "node_id": holder.voter_id,
        "credential_id": bytes.fromhex(passkey.credential_id),
        "time": now,
        "reason": reason,
    }
    return {
        **webauthn.get_options(
            build_challenge(**fields), passkey.credential["rp_id"], fields["credential_id"]
        ),
        "digest": holder.request.digest,
        "time": now,
        "node_id": holder.voter_id,
    }


def vote(
    *,
    user: User,
    request_id: str,
    decision: str,
    reason: str,
    time_ms: int,
    node_id: str,
    credential_json: Json,
    code: str = "",
) -> dict[str, str]:
    """Verify and record a passkey vote. Return the request's new state, a message and the node's id.

    `time_ms` and `node_id` are the values that `assertion_options` returned. `code` is the confirmation code
    that the holder's node sent to the user, if any (R33). The code is relayed to the node and is not stored.
    Raises AccountError.
    """
    _check_reason(reason)
    holder = _next_voting_holder(user, request_id, node_id, decision)
    if code and holder.node is None:
        raise field_error("code", "A listed approver has no node, and needs no confirmation code.")
    code = _parse_code(code) if code else ""
    credential_id, client_data, authenticator_data, signature = webauthn.parse_credential(
        credential_json, "clientDataJSON", "authenticatorData", "signature"
    )
    passkey = Passkey.objects.filter(user=user, credential_id=credential_id.hex()).first()
    if passkey is None:
        raise _audit_denial(
            holder, AccountError(403, "This passkey does not belong to your account.", "credential")
        )
    if not abs(time.time_ns() // 1_000_000 - time_ms) <= webauthn.MAX_AGE_MS:
        raise _audit_denial(
            holder, AccountError(403, "The passkey prompt has expired. Press the button again.", "time")
        )
    try:
        approval = PasskeyApproval.from_json(
            {
                "v": 1,
                "digest": holder.request.digest,
                "decision": decision,
                "node_id": holder.voter_id,
                "credential_id": credential_id.hex(),
                "time": time_ms,
                "reason": reason,
                "authenticator_data": authenticator_data.hex(),
                "client_data": client_data.hex(),
                "signature": signature.hex(),
            },
            "vote",
        )
        actor, on_counted = Actor.of_member(holder.member), partial(passkeys.record_use, passkey)
        if holder.node is None:
            passkey_votes.accept_approver_vote(
                actor=actor, request=holder.request, approval=approval, on_counted=on_counted
            )
        elif _list_cards(holder)[0].find_credential(credential_id) is None:
            return _relay_vote_to_node(holder, passkey, approval, code)
        else:
            passkey_votes.accept_passkey_vote(
                actor=actor, node=holder.node, value=approval.to_json(), on_counted=on_counted
            )
    except ItemRefused as error:
        raise AccountError(
            _HTTP_STATUS.get(error.code, 400), f"Your vote was not accepted: {error.message}."
        ) from None
    except WireError as error:
        raise field_error(error.field.removeprefix("vote."), f"The vote is invalid: {error}.") from None
    if code:
        _send_code_to_node(holder, code)
    holder.request.refresh_from_db()
    return {
        "state": holder.request.state,
        "message": _DECISION_MESSAGES[decision] if holder.node else "Your decision was recorded.",
        "node_id": holder.voter_id,
    }


def _relay_vote_to_node(
    holder: VotingHolder, passkey: Passkey, approval: PasskeyApproval, code: str
) -> dict[str, str]:
    """Verify a vote by a passkey that is newer than the request's roster, and relay it to the holder's node.

    Only the holder's own node accepts such a vote. It acts on a rejection immediately, and on an approval
    only together with its confirmation code (R13, R33).
    """
    if approval.decision == Decision.APPROVE and not code:
        raise field_error(
            "code",
            "This passkey was added after the group's key shares were created. "
            "Enter the confirmation code from your node.",
        )
    cards = {approval.node_id: _list_cards(holder)[-1]}
    try:
        counter = verify_passkey_for_intent(
            approval, parse_intent(holder.request.intent), approval.digest, cards
        )
    except PasskeyError as error:
        raise _audit_denial(
            holder, AccountError(403, f"Your vote was not accepted: {error.message}.")
        ) from None
    passkeys.record_use(passkey, counter)
    _send_code_to_node(holder, code, approval)
    return {"state": holder.request.state, "message": _RELAYED_MESSAGE, "node_id": holder.voter_id}


def _list_cards(holder: VotingHolder) -> list[HolderCard | Approver]:
    """Return the holder's card in the request's roster and the current card, or an approver's entry."""
    if holder.node is None:
        return [get_outside_voters(holder.request).approvers[holder.voter_id]]
    return [get_holder_cards(holder.request)[holder.voter_id], HolderCard.from_json(holder.node.holder_card)]


def _parse_code(code: str) -> str:
    """Return the digits of a confirmation code without whitespace. Raises AccountError."""
    digits = "".join(code.split())
    if not (digits.isascii() and digits.isdigit() and len(digits) == CODE_DIGITS):
        raise field_error("code", f"The confirmation code must have {CODE_DIGITS} digits.")
    return digits


def _send_code_to_node(holder: VotingHolder, code: str, vote: PasskeyApproval | None = None) -> None:
    """Relay a confirmation code and an optional vote to the holder's node. Raises AccountError 503."""
    assert holder.node is not None  # noqa: S101 - the callers accept no code from a listed approver
    try:
        confirmation_codes.relay_code(holder.node, holder.request.digest, code, vote)
    except ServiceError as error:
        raise AccountError(503, error.message) from None


def submit_confirmation_code(*, user: User, request_id: str, code: str, node_id: str) -> str:
    """Relay a confirmation code for an earlier passkey approval to the node, and return a message.

    Raises AccountError.
    """
    holders = _voting_holders(user, request_id, node_id)
    code = _parse_code(code)
    approval_filter = {"request": holders[0].request, "kind": SignedBy.PASSKEY, "decision": Decision.APPROVE}
    nodes = set(Approval.objects.filter(**approval_filter).values_list("node", flat=True))
    holder = next((candidate for candidate in holders if candidate.voter_id in nodes), None)
    if holder is None:
        raise AccountError(
            409, "Approve with your passkey first. The confirmation code is not enough by itself."
        )
    _send_code_to_node(holder, code)
    return _RELAYED_MESSAGE


def signed_vote_receipt(*, user: User, request_id: str, node_id: str) -> dict[str, Any]:
    """Return a receipt for the user's latest passkey vote, signed with the API response signing key.

    Raises AccountError.
    """
    holders = _voting_holders(user, request_id, node_id)
    rows = Approval.objects.filter(request=holders[0].request, kind=SignedBy.PASSKEY).order_by("-received_at")
    row = next((row for row in rows if any(row.voter_id == each.voter_id for each in holders)), None)
    if row is None:
        raise AccountError(404, "You have not voted on this request with a passkey.")
    body: dict[str, Any] = {
        "v": 1,
        "request_id": holders[0].request.id,
        "digest": holders[0].request.digest,
        "decision": row.decision,
        "received": int(row.received_at.timestamp() * 1000),
        "vote": row.signed,
    }
    key = SigningKey(app_settings.RESPONSE_SIGNING_KEY)
    signature = key.sign(tagged_hash(_RECEIPT_TAG, canonical_bytes(body))).signature
    return {**body, "signature": signature.hex()}


def _voting_holders(user: User, request_id: str, node_id: str) -> list[VotingHolder]:
    """Return the user's holders that vote on the request, or only `node_id` if it is given.

    Raises AccountError 403 if there are none. Raises 404 if the user has no voting role in the request's
    organisation, so that outsiders cannot tell whether the request exists.
    """
    request = TssRequest.objects.filter(pk=request_id).first()
    members = Member.objects.filter(user=user, role__in=VOTING_ROLES).select_related("organisation")
    member = members.filter(organisation=request.organisation_id).first() if request else None
    if request is None or member is None:
        raise AccountError(404, "The request does not exist, or you do not have access to it.")
    nodes = Node.objects.filter(owner=member, votes__request=request).order_by("votes__pk")
    # A listed approver's passkey counts by itself, so that vote comes first.
    is_listed = str(member.pk) in get_outside_voters(request).approvers
    listed = [None] if is_listed and not has_approved_otherwise(request, str(member.pk)) else []
    holders = [VotingHolder(request, member, node) for node in (*listed, *nodes)]
    holders = [each for each in holders if node_id in ("", each.voter_id)]
    if not holders:
        raise AccountError(
            403, "You do not own a node that can vote on this request.", "node_id" if node_id else ""
        )
    return holders


def _next_voting_holder(user: User, request_id: str, node_id: str, decision: str) -> VotingHolder:
    """Choose which of the user's holders casts the next vote.

    This is the first holder without a passkey vote or, for a withdrawal, the first holder with one.
    """
    holders = _voting_holders(user, request_id, node_id)
    voted = {x.voter_id for x in Approval.objects.filter(request=holders[0].request, kind=SignedBy.PASSKEY)}
    is_withdrawal = decision == Decision.WITHDRAW
    return next((holder for holder in holders if (holder.voter_id in voted) == is_withdrawal), holders[0])


def _choose_passkey(holder: VotingHolder, user: User, preferred: str, *, required: bool) -> Passkey:
    """Return the user's passkey `preferred` if the holder's card has it, or else the last used one there.

    If the user picked the passkey explicitly (`required`), there is no fallback. Raises AccountError.
    """
    # The card in the roster may be as old as the group's shares, so fall back to the current card.
    owned = (
        Passkey.objects.filter(user=user, credential_id__in=_credential_ids(x)) for x in _list_cards(holder)
    )
    usable = next(filter(None, map(list, owned)), [])
    if not usable and holder.node is None:
        raise AccountError(
            409, "The vault's policy lists none of your passkeys. Ask an administrator to add you again."
        )
    if not usable:
        raise AccountError(
            409,
            "None of your passkeys is on your node's card. "
            "Add a passkey on the node with `card add-passkey`.",
        )
    match = next((passkey for passkey in usable if passkey.credential_id == preferred), None)
    if match is None and required:
        raise AccountError(403, "This passkey is not on your node's card.", "credential_id")
    return match or passkeys.most_recently_used(usable)


def _credential_ids(card: HolderCard | Approver) -> list[str]:
    return [credential.id.hex() for credential in card.credentials]


def _check_reason(reason: str) -> None:
    if len(reason) > MAX_REASON or not reason.isprintable():
        raise field_error("reason", f"The reason must be at most {MAX_REASON} printable characters.")
    try:
        check_value(reason, "reason")
    except CanonicalError as error:
        raise field_error("reason", f"The reason is invalid: {error.message}.") from None


def _audit_denial(holder: VotingHolder, error: AccountError) -> AccountError:
    """Record a refused vote in the audit log, with throttling, and return `error` for the caller to raise."""
    if throttle.should_record((holder.member.pk, holder.request.pk, error.message)):
        Actor.of_member(holder.member).record_audit_event(
            "denied",
            f"tss_request:{holder.request.id}",
            {"reason": error.message},
            holder.request.organisation_id,
        )
    return error
