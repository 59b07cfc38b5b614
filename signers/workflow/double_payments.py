"""Warnings about a payment that may be made twice.

The coordinator can keep a signature and report a failure, or report a cancellation to some nodes only, and
then ask for the same payment with another nonce. Both transactions would be valid.
"""

from collections import defaultdict

from signers.errors import plain, utc
from signers.store.approved_payments import payment_keys
from signers.store.requests import OPEN, RequestRecord
from signers.store.store import Store, clock
from wire.approval import APPROVE
from wire.conflict_keys import slots_of
from wire.intent import Intent
from wire.payloads import Reading

_MAX_WARNINGS = 3
# Fee bumps of the request itself are among the candidates, and must not crowd out a real duplicate.
_MAX_CANDIDATES = 64


def warnings(store: Store, intent: Intent) -> list[str]:
    """Return a warning for each recent request with an equal payment that could be executed as well."""
    # The machine's clock, so that a request can be displayed while the node's clock is stopped (R15).
    now = clock()
    candidates = store.approved_payments.equal_to(intent, now, _MAX_CANDIDATES)
    messages = [text for record in candidates if (text := _warning(store, intent, record, now))]
    if more := len(messages[_MAX_WARNINGS:]):
        return [
            *messages[:_MAX_WARNINGS],
            f"POSSIBLE DOUBLE PAYMENT: {more} more requests have an equal payment.",
        ]
    return messages


def _warning(store: Store, intent: Intent, record: RequestRecord, now: int) -> str:
    """Return the warning about one earlier request, or "" if its payment cannot be executed beside the
    intent's.
    """
    other = Intent.parse(record.intent.encode())
    if not _repeats_a_payment(intent, other):
        return ""
    own = store.requests.own_decision(record.digest, store.card().node_id)
    if record.attempt:
        fact = "this node took part in signing it"
    elif own is not None and own.decision == APPROVE and now < other.expires:
        fact = f"this node's approval of it is valid until {utc(other.expires)}"
    else:
        return ""
    reported = "" if record.state == OPEN else f" The coordinator reports it as {plain(record.state)}."
    return (
        f"POSSIBLE DOUBLE PAYMENT: request {other.request_id} has an equal payment in another transaction,"
        f" and {fact}.{reported} Both transactions can be executed: check on the chain whether it was paid."
    )


def _repeats_a_payment(intent: Intent, other: Intent) -> bool:
    """Return whether `intent` has a payment of `other` in a transaction that can be executed beside it."""
    earlier: defaultdict[str, list[Reading]] = defaultdict(list)
    for decoded in other.readings:
        for key in payment_keys(other, decoded):
            earlier[key].append(decoded)

    def replaces(new: Reading, old: Reading) -> bool:
        return new.items == old.items or bool(slots_of(intent, new).keys() & slots_of(other, old).keys())

    return any(
        earlier[key] and not any(replaces(decoded, each) for each in earlier[key])
        for decoded in intent.readings
        for key in payment_keys(intent, decoded)
    )
