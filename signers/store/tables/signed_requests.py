"""The API clients' signed requests that this node has checked, and the external ids it signed for (R35)."""

from dataclasses import dataclass, replace

from mpc.encoding import tagged_hash
from signers.store.engine.rows import Table, insert, upsert


@dataclass(frozen=True)
class SignedRequestRecord:
    """The result of checking the signed request that came with the intent of this digest.

    `problem` says why the signed request proves nothing; the fields after it are then empty. `message_hash`
    is unique, so that a signed request can back only one intent. `first_expired` is 1 if the request replaces
    one that had expired. `transfer_hash` is "" unless the client requested a transfer.
    `is_complete` is 1 if the client signed the group, and what a fee bump replaces. `sweep_gas` is ""
    unless the client requested a sweep. `is_cobo` is 1 if the client used Cobo's API. `first_signed_at`
    is the client's time of the first order, and is 0 in a row that release 0.6.0 or older has written.
    `output_ids` has a line for the external id of each output of a Bitcoin transfer.
    `is_complete_0_7` replaces `is_complete` for an order with such ids or without an amount. Release 0.6.0
    lacks the checks for these orders, and so must not take them as verified after a rollback.
    """

    digest: str
    message_hash: str
    keep_until: int
    problem: str = ""
    requester: str = ""
    external_id: str = ""
    payments_hash: str = ""
    first_expired: int = 0
    transfer_hash: str = ""
    is_complete: int = 0
    sweep_gas: str = ""
    is_cobo: int = 0
    first_signed_at: int = 0
    output_ids: str = ""
    is_complete_0_7: int = 0

    @property
    def ids(self) -> list[str]:
        """Return all external ids of the order, beginning with its own."""
        return [self.external_id, *self.output_ids.splitlines()]

    def split(self) -> list[SignedRequestRecord]:
        """Return a copy for each id, because the id of an output is bound and vetoed like any other."""
        return [replace(self, external_id=each) for each in self.ids]


@dataclass(frozen=True)
class ExternalIdBinding:
    """The payments that this node signed for an external id, and the request in which it first did.

    `paid` is 0 while the node has signed only a cancellation of these payments.
    """

    payments_hash: str
    request_id: str
    paid: int = 1


class SignedRequestStore(Table):
    """The `signed_requests` and `external_id_hashes` tables."""

    def get(self, digest: str) -> SignedRequestRecord | None:
        return self._first(SignedRequestRecord, "signed_requests WHERE digest = ?", digest)

    def add(self, record: SignedRequestRecord, now: int) -> bool:
        """Store a result in place of an earlier problem. Return False if its digest or message is taken."""
        with self._database.transaction():
            self._execute("DELETE FROM signed_requests WHERE keep_until < ?", now)
            sql = "DELETE FROM signed_requests WHERE digest = ? AND problem <> ''"
            self._execute(sql, record.digest)
            if record.problem:
                # Anybody can make up a bad signature, so these rows must not outnumber the requests.
                sql = """DELETE FROM signed_requests WHERE problem <> ''
                    AND NOT EXISTS (SELECT 1 FROM requests WHERE requests.digest = signed_requests.digest)"""
                self._execute(sql)
            return insert(self._database, "signed_requests", vars(record), once=True)

    def delete_expired(self, now: int, limit: int) -> int:
        """Delete up to `limit` results that are no longer needed, and return their number."""
        sql = """DELETE FROM signed_requests
            WHERE digest IN (SELECT digest FROM signed_requests WHERE keep_until < ? LIMIT ?)"""
        return self._execute(sql, now, limit)

    def binding(self, record: SignedRequestRecord) -> ExternalIdBinding | None:
        """Return the payments to which the record's external id is bound, or None if it is not bound yet."""
        # Earlier versions wrote the bindings to `external_ids`, and the first binding counts.
        sql = """SELECT 0, payments_hash, request_id, 1 FROM external_ids
            WHERE requester = ? AND external_id = ? UNION ALL
            SELECT 1, payments_hash, request_id, paid FROM external_id_hashes WHERE hash = ? ORDER BY 1"""
        rows = self._rows(sql, record.requester, record.external_id, _hash_external_id(record))
        return ExternalIdBinding(*rows[0][1:]) if rows else None

    def bind(self, record: SignedRequestRecord, request_id: str, *, paid: bool = True) -> None:
        """Bind the external id to the first payments that are signed for it, or until then to a cancellation.

        A cancellation must give way, because a rule for any requester can pay the id with another nonce.
        """
        binding = ExternalIdBinding(record.payments_hash, request_id, int(paid))
        row = {"hash": _hash_external_id(record), **vars(binding)}
        where = "external_id_hashes.paid < excluded.paid"
        upsert(self._database, "external_id_hashes", "hash", row, where=where)


def _hash_external_id(record: SignedRequestRecord) -> bytes:
    """Return the short key under which an external id is kept. A collision could only refuse a request."""
    return tagged_hash("quorate/external-id/v1", record.requester.encode(), record.external_id.encode())[:16]
