"""Recognition of gap fillers: empty transactions that use up a nonce for which nothing was paid (R35).

A filler and a cancellation have the same bytes. A node tells them apart only by what it has signed itself,
because the coordinator could call any cancellation a filler.
"""

from collections import defaultdict
from dataclasses import dataclass

from signers.store.store import NodeStore
from signers.store.tables.requests import RULE
from signers.store.tables.signed_nonces import AUTOMATIC_FILLER, FILLER, PAYMENT
from wire.intents.intent import Intent
from wire.signing.conflict_keys import conflict_keys, evm_payments
from wire.signing.fee_bump import is_empty_transaction


@dataclass(frozen=True)
class NonceHistory:
    """What this node has signed in other requests for the nonces of a request.

    `has_payment` is true if it has signed anything but an empty transaction for one of the nonces.
    `has_automatic_filler` is true if one of the nonces has no such payment, but a filler that a rule
    approved. The coordinator may have kept that filler, and could cancel any later payment with it.
    """

    has_payment: bool = False
    has_automatic_filler: bool = False


def has_only_empty_transactions(intent: Intent) -> bool:
    """Return whether everything that the intent signs is an empty EVM transaction to its own sender."""
    empty = sum(is_empty_transaction(each.transaction, each.account) for each in evm_payments(intent))
    return intent.sign is not None and empty == len(intent.sign.items)


def classify_signed(store: NodeStore, intent: Intent) -> str:
    """Return whether a request that this node signed is a `PAYMENT`, an `AUTOMATIC_FILLER` or a `FILLER`."""
    if not has_only_empty_transactions(intent):
        return PAYMENT
    digest = intent.digest().hex()
    # Releases before 0.4.0 recorded no kind, so their fillers have the column's default, `PAYMENT`.
    if (kind := store.signed_nonces.kind_of(digest)) in (AUTOMATIC_FILLER, FILLER):
        return kind
    by_rule = store.requests.decision_origin(digest, store.card().node_id) == RULE
    # A later veto has overwritten the origin of the approval, which may have been a rule.
    return AUTOMATIC_FILLER if by_rule or (kind and store.vetoes(digest)) else FILLER


def load_nonce_history(store: NodeStore, intent: Intent) -> NonceHistory:
    """Return what this node has already signed for the intent's EVM nonces."""
    if not any(evm_payments(intent)):
        return NonceHistory()
    keys = conflict_keys(intent).keys()
    used = defaultdict[str, set[str]](set)
    for record in store.signed_nonces.find_conflicting(keys, intent.digest().hex()):
        other = Intent.parse(record.intent.encode())
        used[classify_signed(store, other)] |= keys & conflict_keys(other).keys()
    # These are read last, so that a request which is being compacted meanwhile is not missed.
    for use in store.signed_nonces.find_compacted(keys):
        used[use.kind].add(use.key)
    return NonceHistory(bool(used[PAYMENT]), bool(used[AUTOMATIC_FILLER] - used[PAYMENT]))
