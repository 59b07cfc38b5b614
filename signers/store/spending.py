"""The payments that this node has signed in the last 24 hours, which count towards daily limits (R35)."""

import json
from collections.abc import Iterable
from dataclasses import astuple, dataclass

from chains.decoders.effects import Asset
from signers.store.database import NodeDatabase
from signers.store.rows import insert

DAY_MS = 24 * 3600 * 1000


@dataclass(frozen=True)
class SignedPayment:
    """The spending of one signed transaction.

    `slots` holds its conflict keys (`wire/conflict_keys.py`), and `paid` holds the amount of each asset in
    base units.
    """

    time: int
    slots: frozenset[str]
    paid: tuple[tuple[Asset, int], ...]


class SpendingLog:
    """The `payments` table."""

    def __init__(self, database: NodeDatabase) -> None:
        self._database = database

    def add(self, digest: str, vault_id: str, payments: Iterable[SignedPayment]) -> None:
        """Record the payments of a request, and delete expired ones. Further attempts of the request add
        nothing.
        """
        for position, payment in enumerate(payments):
            if not payment.paid and not payment.slots:
                continue  # No limit counts it, and a commit would wait for the disk.
            sql = "DELETE FROM payments WHERE vault_id = ? AND time <= ?"
            self._database.execute(sql, (vault_id, payment.time - DAY_MS))
            row = {
                "digest": digest,
                "position": position,
                "vault_id": vault_id,
                "time": payment.time,
                "slots": json.dumps(sorted(payment.slots)),
                # Amounts are stored as strings, because they can be too large for a JSON number.
                "paid": json.dumps([[astuple(asset), str(amount)] for asset, amount in payment.paid]),
            }
            insert(self._database, "payments", row, once=True)

    def last_24_hours(self, vault_id: str, now: int, except_digest: str) -> list[SignedPayment]:
        """Return the vault's payments in the 24 hours before `now`, oldest first, except those of one
        request.
        """
        rows = self._database.rows(
            """SELECT time, slots, paid FROM payments WHERE vault_id = ? AND time > ? AND digest <> ?
            ORDER BY time, digest, position""",
            (vault_id, now - DAY_MS, except_digest),
        )
        return [
            SignedPayment(
                time,
                frozenset(json.loads(slots)),
                tuple((Asset(*asset), int(amount)) for asset, amount in json.loads(paid)),
            )
            for time, slots, paid in rows
        ]
