"""What this node gave out shares of signatures for in the last day: payments, as rules count them (R35)."""

import json
from collections.abc import Iterable
from dataclasses import astuple, dataclass

from signers.store.database import Database
from signers.store.rows import insert
from wire.effects.effect import Asset

DAY_MS = 24 * 3600 * 1000


@dataclass(frozen=True)
class Payment:
    """One transaction. slots: of wire.slots; paid: of each asset, in base units."""

    time: int
    slots: frozenset[str]
    paid: tuple[tuple[Asset, int], ...]


class Payments:
    """Those of one node."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, digest: str, vault_id: str, payments: Iterable[Payment]) -> None:
        """Those of one request; once, however often it is tried."""
        for position, each in enumerate(payments):
            if not each.paid and not each.slots:
                continue  # no limit counts it, and a commit waits for the disk
            sql = "DELETE FROM payments WHERE vault_id = ? AND time <= ?"
            self._database.execute(sql, (vault_id, each.time - DAY_MS))
            row = {
                "digest": digest,
                "position": position,
                "vault_id": vault_id,
                "time": each.time,
                "slots": json.dumps(sorted(each.slots)),
                # Amounts as text: no JSON number is as large.
                "paid": json.dumps([[astuple(asset), str(amount)] for asset, amount in each.paid]),
            }
            insert(self._database, "payments", row, once=True)

    def of_the_day(self, vault_id: str, now: int, but: str) -> list[Payment]:
        """Of a vault in the 24 hours before, the oldest first, without the request with the digest `but`."""
        rows = self._database.rows(
            """SELECT time, slots, paid FROM payments WHERE vault_id = ? AND time > ? AND digest <> ?
            ORDER BY time, digest, position""",
            (vault_id, now - DAY_MS, but),
        )
        return [
            Payment(
                time,
                frozenset(json.loads(slots)),
                tuple((Asset(*asset), int(amount)) for asset, amount in json.loads(paid)),
            )
            for time, slots, paid in rows
        ]
