"""An index of this node's recently approved payments, to detect a payment that is requested twice."""

from dataclasses import astuple

from chains.decoders.effects import NETWORK, ContractCallEffect, OperationEffect, PaymentEffect
from mpc.encoding import tagged_hash
from signers.store.engine.rows import Table, insert, select
from signers.store.tables.requests import RequestRecord
from wire.intents.intent import MAX_LIFETIME_MS, Intent
from wire.intents.payloads import DecodedPayload

# An approval can be used for at most this long.
RECENT_MS = MAX_LIFETIME_MS


class ApprovedPayments(Table):
    """The `approved_payments` table. All times are in Unix milliseconds."""

    def add(self, intent: Intent, now: int) -> None:
        """Index the payments of a request, in the transaction that stores this node's approval of it."""
        keys = _keys(intent)
        if keys:
            self._execute("DELETE FROM approved_payments WHERE time <= ?", now - RECENT_MS)
        for key in keys:
            row = {"payment": key, "digest": intent.digest().hex(), "time": now}
            insert(self._database, "approved_payments", row, once=True)

    def delete_expired(self, now: int, limit: int) -> int:
        """Delete up to `limit` rows that are too old for a warning, and return their number."""
        sql = """DELETE FROM approved_payments WHERE (payment, digest) IN
            (SELECT payment, digest FROM approved_payments WHERE time <= ? LIMIT ?)"""
        return self._execute(sql, now - RECENT_MS, limit)

    def find_equal(self, intent: Intent, now: int, limit: int) -> list[RequestRecord]:
        """Return other requests that pay the same amount of the same asset to the same recipient.

        Each payment of the intent contributes its `limit` most recently approved requests.
        """
        source = """requests WHERE intent <> '' AND digest IN (SELECT digest FROM approved_payments
            WHERE payment = ? AND digest <> ? AND time > ? ORDER BY time DESC LIMIT ?)"""
        parameters = intent.digest().hex(), now - RECENT_MS, limit
        by_digest = {
            record.digest: record
            for key in _keys(intent)
            for record in select(self._database, RequestRecord, source, key, *parameters)
        }
        return sorted(by_digest.values(), key=lambda record: -record.received_at)


def _keys(intent: Intent) -> set[str]:
    return {key for decoded in intent.decoded_payloads for key in payment_keys(intent, decoded)}


def payment_keys(intent: Intent, decoded: DecodedPayload) -> set[str]:
    """Return a hash for each payment, operation and contract call of a transaction.

    Fees differ between attempts, and are left out.
    """
    parts: list[tuple[object, ...]] = []
    for effect in decoded.effects:
        if isinstance(effect, PaymentEffect) and effect.to != NETWORK:
            parts.append((*astuple(effect.asset), effect.amount, effect.to))
        elif isinstance(effect, ContractCallEffect) and effect.data:
            parts.append((effect.chain, effect.contract, effect.data.hex()))
        elif isinstance(effect, OperationEffect) and effect.amount:
            receivers = (party.address for party in effect.parties)
            parts.append((effect.chain, effect.contract, effect.action, effect.amount, *receivers))
    return {
        tagged_hash(
            "quorate/approved-payment/v1", *(str(each).encode() for each in (intent.vault_id, *part))
        ).hex()
        for part in parts
    }
