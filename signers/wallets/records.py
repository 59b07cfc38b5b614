"""The wallet signer's records: each wallet's owner and active share set, and the user tokens already used."""

from dataclasses import dataclass

from signers.errors import RefusalError
from signers.store.engine.rows import Table, insert
from wire.wallets.user_token import UserToken


@dataclass(frozen=True)
class WalletRecord:
    """A row of the table `wallets`.

    `subject` identifies the wallet's user. `share_set` is the hex certificate hash of the active share set,
    or "" if there is none yet.
    """

    wallet_id: str
    environment_id: str
    subject: str
    share_set: str


class WalletRecords(Table):
    """The wallet signer's own records, which it needs because the coordinator's are untrusted."""

    def find_wallet(self, wallet_id: str) -> WalletRecord | None:
        return self._first(WalletRecord, "wallets WHERE wallet_id = ?", wallet_id)

    def add_wallet(self, wallet_id: str, token: UserToken) -> None:
        """Record the user of `token` as the wallet's owner. An existing owner is never changed."""
        record = WalletRecord(wallet_id, token.environment_id, token.subject, share_set="")
        row = {"wallet_id": wallet_id, "issuer": token.issuer, "revision": 0, "counter": 0, "dirty": 0}
        row |= {"state": "", "copied": "[]", "listing": "", "blocked": "[]"}
        with self._database.transaction():
            if insert(self._database, "wallets", vars(record), once=True):
                insert(self._database, "wallet_records", row)

    def issuer_of(self, wallet_id: str) -> str:
        """Return the issuer of the wallet's owner, or "" if the wallet was created before release 0.6.0."""
        return self._value("SELECT issuer FROM wallet_records WHERE wallet_id = ?", wallet_id, default="")

    def record_token_use(self, token: UserToken, order_hash: bytes, limit: int, now: int) -> None:
        """Record that `token` starts the ceremony of an order. Repeating the same order counts once.

        `now` is the Unix time in seconds. Raises `RefusalError` `token_used` if the token has already started
        `limit` other ceremonies (R32).
        """
        with self._database.transaction():
            self._execute("DELETE FROM wallet_tokens WHERE expires < ?", now)
            sql = "SELECT order_hash FROM wallet_tokens WHERE environment_id = ? AND token_id = ?"
            started = self._rows(sql, token.environment_id, token.token_id)
            if order_hash in {stored_hash for (stored_hash,) in started}:
                return
            if len(started) >= limit:
                raise RefusalError(
                    "token_used", f"this token has reached its limit of ceremonies ({limit}): get a new token"
                )
            token_key = {"environment_id": token.environment_id, "token_id": token.token_id}
            insert(
                self._database,
                "wallet_tokens",
                {**token_key, "order_hash": order_hash, "expires": token.expires},
            )
