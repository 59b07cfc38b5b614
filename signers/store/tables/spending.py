"""The payments that this node has signed in the last 24 hours, which count towards daily limits (R35).

A limit must not read a whole day of payments for each signature, so each vault has a running total. Of
payments that share a conflict key only the largest counts, and which one that is changes as they expire. Such
payments stay out of the total, and are read one by one.
"""

import json
from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import astuple, dataclass

from chains.decoders.effects import Asset
from signers.store.engine.rows import Table, insert, select, upsert
from wire.signing.conflict_keys import MESSAGE_PREFIX

DAY_MS = 24 * 3600 * 1000
# The values of the column `summed`. An older release writes `_UNKNOWN` rows.
_UNKNOWN, _IN_TOTAL, _CONFLICTING = 0, 1, 2

_Paid = tuple[tuple[Asset, int], ...]


@dataclass(frozen=True)
class SignedPayment:
    """The spending of one signed transaction.

    `slots` holds its conflict keys (`wire/signing/conflict_keys.py`), and `paid` holds the amount of each
    asset in base units.
    """

    time: int
    slots: frozenset[str]
    paid: _Paid


@dataclass(frozen=True)
class _PaymentRow:
    """A row of the `payments` table. `position` is the transaction's position in its request."""

    digest: str
    position: int
    vault_id: str
    time: int
    slots: str
    paid: str
    summed: int

    def payment(self) -> SignedPayment:
        return SignedPayment(self.time, frozenset(json.loads(self.slots)), _decode(self.paid))


class SpendingLog(Table):
    """The `payments` and `spending_totals` tables. Callers write in an exclusive transaction."""

    def add(
        self, digest: str, vault_id: str, payments: Iterable[SignedPayment], *, is_signed: bool = True
    ) -> None:
        """Record the payments of a request, and delete expired ones. Further attempts of the request add
        nothing.

        What this node has not signed stays out of the total, because no index has its conflict keys.
        """
        # No limit counts the others, and a commit would wait for the disk.
        counted = {position: each for position, each in enumerate(payments) if each.paid or each.slots}
        if not counted:
            return
        expired_by = min(payment.time for payment in counted.values()) - DAY_MS
        uses = Counter(key for payment in counted.values() for key in payment.slots)
        self._repair_total(vault_id)
        related = self._find_related(vault_id, expired_by, digest, uses)
        current = [row for row in related if row.time > expired_by]
        for row in current:
            if row.digest == digest:
                counted.pop(row.position, None)
        if not counted:
            return
        if len(current) < len(related):
            sql = "DELETE FROM payments WHERE vault_id = ? AND time <= ?"
            self._execute(sql, vault_id, expired_by)
        for row in current:
            uses.update(row.payment().slots)
            self._set_summed(row, _CONFLICTING)
        added = []
        for position, payment in counted.items():
            is_single = is_signed and all(uses[key] == 1 for key in payment.slots)
            summed = _IN_TOTAL if is_single else _CONFLICTING
            slots, paid = json.dumps(sorted(payment.slots)), _encode(payment.paid)
            added.append(_PaymentRow(digest, position, vault_id, payment.time, slots, paid, summed))
            insert(self._database, "payments", vars(added[-1]))
        self._save_total(vault_id, _adjust(self._load_total(vault_id), added, related))

    def forget(self, digest: str, vault_id: str) -> None:
        """Delete the payments of a request that was signed more than 24 hours ago."""
        if not self._select("digest = ?", digest):
            return
        self._repair_total(vault_id)
        removed = self._select("digest = ?", digest)
        self._execute("DELETE FROM payments WHERE digest = ?", digest)
        self._save_total(vault_id, _adjust(self._load_total(vault_id), (), removed))

    def last_24_hours(self, vault_id: str, now: int, except_digest: str) -> list[SignedPayment]:
        """Return the vault's payments in the 24 hours before `now`, oldest first, except those of one
        request.
        """
        return _to_payments(self._select("vault_id = ? AND time > ?", vault_id, now - DAY_MS), except_digest)

    def sum_last_24_hours(
        self, vault_id: str, now: int, except_digest: str, conflict_keys: Collection[str]
    ) -> list[SignedPayment]:
        """Return what `last_24_hours` does, but with the payments that conflict with nothing merged into one.

        `conflict_keys` are those of the request that is being checked.
        """
        not_summed = self._find_not_summed(vault_id)
        if self._is_total_stale(vault_id, not_summed):
            return self.last_24_hours(vault_id, now, except_digest)
        related = self._find_related(vault_id, now - DAY_MS, except_digest, conflict_keys)
        merged = SignedPayment(now, frozenset(), _adjust(self._load_total(vault_id), (), related))
        single = (row for row in {*not_summed, *related} if row.time > now - DAY_MS)
        return [merged, *_to_payments(single, except_digest)]

    def _find_related(
        self, vault_id: str, expired_by: int, digest: str, conflict_keys: Collection[str]
    ) -> set[_PaymentRow]:
        """Return the vault's rows that have expired, belong to a request, or use one of its conflict keys."""
        rows = self._select("vault_id = ? AND time <= ?", vault_id, expired_by)
        rows += self._select("digest = ?", digest)
        if conflict_keys:
            # `slots` has the conflict keys of all signed requests (signed_nonces.py).
            marks = ", ".join("?" * len(conflict_keys))
            condition = f"digest IN (SELECT digest FROM slots WHERE slot IN ({marks}))"  # noqa: S608
            keys = {*conflict_keys}
            rows += (row for row in self._select(condition, *keys) if row.payment().slots & keys)
        # A message replaces nothing, so the table `slots` does not have its key.
        if messages := [f'%"{key}"%' for key in conflict_keys if key.startswith(MESSAGE_PREFIX)]:
            condition = " OR ".join(["slots LIKE ?"] * len(messages))
            rows += self._select(f"vault_id = ? AND ({condition})", vault_id, *messages)
        return {row for row in rows if row.vault_id == vault_id}

    def _find_not_summed(self, vault_id: str) -> list[_PaymentRow]:
        # SQLite uses a partial index only if the query repeats its condition literally.
        return self._select("vault_id = ? AND summed <> 1", vault_id)

    def _is_total_stale(self, vault_id: str, not_summed: Iterable[_PaymentRow]) -> bool:
        """Return whether an older release has added or deleted payments since the vault's total was saved.

        An older release deletes payments by age, so any deletion changes the time of the oldest payment.
        """
        if any(row.summed == _UNKNOWN for row in not_summed):
            return True
        rows = self._rows("SELECT oldest FROM spending_totals WHERE vault_id = ?", vault_id)
        return (int(rows[0][0]) if rows else 0) != self._oldest_time(vault_id)

    def _oldest_time(self, vault_id: str) -> int:
        sql = "SELECT MIN(time) FROM payments WHERE vault_id = ?"
        return int(self._rows(sql, vault_id)[0][0] or 0)

    def _repair_total(self, vault_id: str) -> None:
        """Compute the vault's total anew if it is stale."""
        if not self._is_total_stale(vault_id, self._find_not_summed(vault_id)):
            return
        sql = "UPDATE payments SET summed = ? WHERE vault_id = ?"
        self._execute(sql, _IN_TOTAL, vault_id)
        slots = {row: row.payment().slots for row in self._select("vault_id = ?", vault_id)}
        uses = Counter(key for keys in slots.values() for key in keys)
        conflicting = [row for row, keys in slots.items() if any(uses[key] > 1 for key in keys)]
        for row in conflicting:
            self._set_summed(row, _CONFLICTING)
        self._save_total(vault_id, _adjust((), slots, conflicting))

    def _select(self, condition: str, *parameters: str | int) -> list[_PaymentRow]:
        return select(self._database, _PaymentRow, f"payments WHERE {condition}", *parameters)

    def _set_summed(self, row: _PaymentRow, summed: int) -> None:
        sql = "UPDATE payments SET summed = ? WHERE digest = ? AND position = ?"
        self._execute(sql, summed, row.digest, row.position)

    def _load_total(self, vault_id: str) -> _Paid:
        rows = self._rows("SELECT paid FROM spending_totals WHERE vault_id = ?", vault_id)
        return _decode(rows[0][0]) if rows else ()

    def _save_total(self, vault_id: str, total: _Paid) -> None:
        row = {"vault_id": vault_id, "paid": _encode(total), "oldest": self._oldest_time(vault_id)}
        upsert(self._database, "spending_totals", "vault_id", row)


def _adjust(total: _Paid, added: Iterable[_PaymentRow], removed: Iterable[_PaymentRow]) -> _Paid:
    """Return a total after rows have joined and left it. Only rows that are marked `_IN_TOTAL` count."""
    amounts = Counter(dict(total))
    for sign, rows in ((1, added), (-1, removed)):
        for row in rows:
            for asset, amount in _decode(row.paid) if row.summed == _IN_TOTAL else ():
                # No limit counts NFTs, and each of them would be an entry of its own.
                if asset.number is None:
                    amounts[asset] += sign * amount
    return tuple((asset, amount) for asset, amount in amounts.items() if amount)


def _to_payments(rows: Iterable[_PaymentRow], except_digest: str) -> list[SignedPayment]:
    """Return the payments in these rows, oldest first, except those of one request."""
    ordered = sorted(rows, key=lambda row: (row.time, row.digest, row.position))
    return [row.payment() for row in ordered if row.digest != except_digest]


def _encode(paid: _Paid) -> str:
    # Amounts are stored as strings, because they can be too large for a JSON number.
    return json.dumps([[astuple(asset), str(amount)] for asset, amount in paid])


def _decode(text: str) -> _Paid:
    return tuple((Asset(*asset), int(amount)) for asset, amount in json.loads(text))
