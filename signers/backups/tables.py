"""The store tables that a backup copies unchanged. Their rows are not secret and are not authenticated."""

from collections.abc import Iterator

from signers.errors import NodeError
from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import insert
from wire.codec.canonical_json import Json

# These tables hold revoked holders, retired sets, exported keys, the newest cards and the passkey counters
# (R6, R7, R9, R19, R28); each wallet's owner and active share set (R32); the users and policies of the
# node's API; and the attachments of vault policies, without which a node checks no request. API keys are left
# out, because they are valid only on the node that issued them. The first two columns identify a row.
TABLES = {
    "revoked": ("vault_id", "node_id"),
    "retired": ("vault_id", "group_id", "epoch"),
    "exported": ("vault_id", "time"),
    "cards": ("node_id", "version", "card"),
    "passkey_counters": ("credential_id", "counter", "time"),
    "wallets": ("wallet_id", "environment_id", "subject", "share_set"),
    "wallet_records": (
        "wallet_id",
        "issuer",
        "revision",
        "counter",
        "state",
        "copied",
        "listing",
        "blocked",
        "dirty",
    ),
    "api_users": ("user_id", "name", "created_at", "policy_id"),
    "api_rules": ("rule_id", "name", "rule"),
    "api_policies": ("policy_id", "name"),
    "api_policy_rules": ("policy_id", "rule_id"),
    "api_key_policies": ("party_id", "policy_id"),
    "freezes": ("vault_id", "node_id", "time", "word", "lifted"),
    "pending_changes": (
        "digest",
        "vault_id",
        "request_id",
        "outcome",
        "intent",
        "new_policy",
        "main_group_id",
    ),
    "attachments": ("hash", "approved", "size", "content"),
    "vault_names": ("vault_id", "name"),
    "history": ("digest", "vault_id", "request_id", "documents", "proved", "number", "request_digest"),
    "history_status": ("vault_id", "tip", "applied", "conflict", "usable"),
    # These tables hold what the node has spent, signed and vetoed, and which requests have ended (R13, R35).
    "payments": ("digest", "position", "vault_id", "time", "slots", "paid"),
    "slots": ("slot", "digest", "kind"),
    "compacted_nonces": ("hash", "kind", "request_id"),
    "external_ids": ("requester", "external_id", "payments_hash", "request_id"),
    "external_id_hashes": ("hash", "payments_hash", "request_id", "paid"),
    "decisions": ("digest", "node_id", "decision", "approval", "origin", "delivered"),
    "passkey_votes": ("digest", "node_id", "decision", "vote", "code"),
    "request_ids": ("request_id", "digest", "final_state"),
    "facts": ("subject", "digest", "request_id", "time", "value", "keep_until"),
}
# This is not a table of the store. Its rows are the vault id, group id and hex share of each activated set.
ACTIVATED_SHARES = "activated_shares/1"
# The first column of these tables has bytes, which a backup has in hex.
_BINARY_KEYS = ("compacted_nonces", "external_id_hashes")
# The SQL condition for the rows to back up, where these are not all rows.
_CONDITIONS = {
    "attachments": "approved = 1",
    "history": "proved > 0",
    "decisions": "decision <> 'approve'",
    "passkey_votes": "decision <> 'approve' AND code = ''",
    "request_ids": "final_state NOT IN ('', 'Succeeded')",
}
# Any change makes the last backup outdated, except in these tables, which change with ordinary payments. A
# busy node would otherwise write a backup every hour; `signers/backups/rotation.py` renews it once a day.
ACTIVITY = ("payments", "slots", "compacted_nonces", "external_id_hashes", "request_ids", "passkey_counters")
_PAGE_ROWS = 1000
# An attachment can have several megabytes, and a past request has two rosters and several certificates.
_SMALLER_PAGES = {"attachments": 2, "history": 50}

# The name of a table, and the values of one of its rows.
TableRow = tuple[str, Json]


def read_rows(database: NodeDatabase) -> Iterator[TableRow]:
    """Yield the rows to back up. They are read one page at a time, so call this in a `read_snapshot`."""
    for table, columns in TABLES.items():
        select = f"SELECT {', '.join(columns)} FROM {table} WHERE {_CONDITIONS.get(table, 'TRUE')}"  # noqa: S608
        page = f"ORDER BY 1, 2 LIMIT {_SMALLER_PAGES.get(table, _PAGE_ROWS)}"
        rows = database.rows(f"{select} {page}")
        while rows:
            for key, *values in rows:
                yield table, [key.hex() if table in _BINARY_KEYS else key, *values]
            rows = database.rows(f"{select} AND ({columns[0]}, {columns[1]}) > (?, ?) {page}", rows[-1][:2])


def load_tables(database: NodeDatabase, tables: dict[str, list[Json]]) -> None:
    """Insert the rows of one part of a backup into `database`.

    Raises NodeError `newer_backup` if the backup has a table that this version does not know.
    """
    if unknown := set(tables) - {*TABLES, ACTIVATED_SHARES}:
        raise NodeError(
            "newer_backup",
            f"this backup was made by a newer version and has unknown tables ({', '.join(sorted(unknown))}):"
            " upgrade quorate-signer to restore it",
        )
    for table, columns in TABLES.items():
        # A backup omits empty tables, and those that were added after it was made.
        for key, *values in tables.get(table, ()):
            row = (bytes.fromhex(key) if table in _BINARY_KEYS else key, *values)
            insert(database, table, dict(zip(columns, row, strict=True)))
