"""Warnings about a payment that may be made twice.

The coordinator can keep a signature and report a failure, or report a cancellation to some nodes only, and
then ask for the same payment with another nonce. Both transactions would be valid.
"""

from collections import defaultdict

from signers.checks.payments.requesters import load_requester
from signers.errors import format_utc, sanitize
from signers.store.store import NodeStore, clock
from signers.store.tables.approved_payments import payment_keys
from signers.store.tables.requests import OPEN, RequestRecord
from wire.intents.intent import Intent
from wire.intents.payloads import DecodedPayload
from wire.signing.conflict_keys import payload_conflict_keys
from wire.votes.approval import APPROVE

_MAX_WARNINGS = 3
# Fee bumps of the request itself are among the candidates, and must not crowd out a real duplicate.
_MAX_CANDIDATES = 64


def find_double_payments(store: NodeStore, intent: Intent, *, unintended_only: bool = False) -> list[str]:
    """Return a warning for each recent request with an equal payment that could be executed as well.

    `unintended_only` leaves out a request if one API client has signed different external ids for the two.
    """
    # This uses the system clock, so that a request can be displayed even while that clock is behind (R15).
    now = clock()
    candidates = store.approved_payments.find_equal(intent, now, _MAX_CANDIDATES)
    if unintended_only and (own := load_requester(store, intent)).api_key:
        earlier = ((each, store.signed_requests.get(each.digest)) for each in candidates)
        candidates = [
            each
            for each, signed in earlier
            if signed is None or signed.requester != own.api_key or signed.external_id == own.external_id
        ]
    messages = [text for record in candidates if (text := _warning(store, intent, record, now))]
    if more := len(messages[_MAX_WARNINGS:]):
        return [
            *messages[:_MAX_WARNINGS],
            f"POSSIBLE DOUBLE PAYMENT: {more} more requests contain the same payment.",
        ]
    return messages


def _warning(store: NodeStore, intent: Intent, record: RequestRecord, now: int) -> str:
    """Return the warning about one earlier request, or "" if its payment cannot be executed beside the
    intent's.
    """
    other = Intent.parse(record.intent.encode())
    if not _repeats_a_payment(intent, other):
        return ""
    decision = store.requests.own_decision(record.digest, store.card().node_id)
    if record.attempt:
        fact = "this node took part in signing that request"
    elif decision is not None and decision.decision == APPROVE and now < other.expires:
        fact = f"this node's approval of that request is valid until {format_utc(other.expires)}"
    else:
        return ""
    reported = "" if record.state == OPEN else f" The coordinator reports it as {sanitize(record.state)}."
    return (
        f"POSSIBLE DOUBLE PAYMENT: request {other.request_id} contains the same payment in another"
        f" transaction, and {fact}.{reported} Both transactions can be executed: check on the chain whether"
        " it was paid."
    )


def _repeats_a_payment(intent: Intent, other: Intent) -> bool:
    """Return whether `intent` has a payment of `other` in a transaction that can be executed beside it."""
    earlier: defaultdict[str, list[DecodedPayload]] = defaultdict(list)
    for decoded in other.decoded_payloads:
        for key in payment_keys(other, decoded):
            earlier[key].append(decoded)

    def replaces(new: DecodedPayload, old: DecodedPayload) -> bool:
        return new.items == old.items or bool(
            payload_conflict_keys(intent, new).keys() & payload_conflict_keys(other, old).keys()
        )

    return any(
        earlier[key] and not any(replaces(decoded, previous) for previous in earlier[key])
        for decoded in intent.decoded_payloads
        for key in payment_keys(intent, decoded)
    )
