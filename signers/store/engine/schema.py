"""The schema of a node's database, as a list of numbered migration steps.

`NodeStore` migrates the database whenever it opens it. A released step is never changed: add a new step at
the end instead. All programs of a node share one database, so it always has the tables of all of them.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from product import VERSION
from signers.errors import NodeError
from signers.store.engine.database import NodeDatabase


@dataclass(frozen=True)
class SchemaStep:
    """One migration step. `since` is the first release that has it.

    If `only_adds` is true, software that does not know the step may keep using the database. That allows a
    downgrade, and an upgrade of the node while its API process still runs the old version.
    """

    since: str
    statements: tuple[str, ...]
    only_adds: bool


# These use IF NOT EXISTS, because 0.1.0 recorded no steps and created each program's tables when that program
# first ran.
_INITIAL_SCHEMA = (
    "CREATE TABLE IF NOT EXISTS settings (name TEXT PRIMARY KEY, value TEXT NOT NULL)",
    """CREATE TABLE IF NOT EXISTS identity (
        id BIGINT PRIMARY KEY CHECK (id = 1), node_id TEXT NOT NULL, card TEXT NOT NULL,
        sealed BLOB NOT NULL)""",
    """CREATE TABLE IF NOT EXISTS keyring (
        id BIGINT PRIMARY KEY CHECK (id = 1), kind TEXT NOT NULL, operations BIGINT NOT NULL,
        memory BIGINT NOT NULL, salt BLOB NOT NULL, verifier BLOB NOT NULL, nonce BLOB NOT NULL,
        sealed_key BLOB NOT NULL)""",
    """CREATE TABLE IF NOT EXISTS pins (
        node_id TEXT PRIMARY KEY, signing_key BLOB, encryption_key BLOB, kind TEXT NOT NULL,
        label TEXT NOT NULL, checked_how TEXT NOT NULL, pinned_by TEXT NOT NULL, pinned_at BIGINT NOT NULL,
        mac BLOB NOT NULL)""",
    # `attempt` is the highest attempt that this node has entered. `result` is '' or the final result (R20).
    """CREATE TABLE IF NOT EXISTS requests (
        digest TEXT PRIMARY KEY, request_id TEXT NOT NULL, vault_id TEXT NOT NULL, group_id TEXT NOT NULL,
        intent TEXT NOT NULL, manifest TEXT NOT NULL, source_manifest TEXT NOT NULL, policy TEXT NOT NULL,
        new_policy TEXT NOT NULL, proofs TEXT NOT NULL, verdict TEXT NOT NULL, code TEXT NOT NULL,
        message TEXT NOT NULL, refusal_sent BIGINT NOT NULL DEFAULT 0,
        state TEXT NOT NULL, attempt BIGINT NOT NULL DEFAULT 0, result TEXT NOT NULL DEFAULT '',
        received_at BIGINT NOT NULL)""",
    # A rejection or withdrawal is never undone (R13).
    """CREATE TABLE IF NOT EXISTS decisions (
        digest TEXT NOT NULL, node_id TEXT NOT NULL, decision TEXT NOT NULL, approval TEXT NOT NULL,
        origin TEXT NOT NULL, delivered BIGINT NOT NULL DEFAULT 0, PRIMARY KEY (digest, node_id))""",
    # `code` says why this node refuses the vote, and is '' for an accepted vote.
    """CREATE TABLE IF NOT EXISTS passkey_votes (
        digest TEXT NOT NULL, node_id TEXT NOT NULL, decision TEXT NOT NULL, vote TEXT NOT NULL,
        code TEXT NOT NULL, PRIMARY KEY (digest, node_id))""",
    """CREATE TABLE IF NOT EXISTS passkey_counters (
        credential_id TEXT PRIMARY KEY, counter BIGINT NOT NULL, time BIGINT NOT NULL)""",
    # This holds the newest card of each peer that this node has seen (R7).
    """CREATE TABLE IF NOT EXISTS cards (
        node_id TEXT PRIMARY KEY, version BIGINT NOT NULL, card TEXT NOT NULL)""",
    """CREATE TABLE IF NOT EXISTS sessions (
        session_id TEXT PRIMARY KEY, digest TEXT NOT NULL, vault_id TEXT NOT NULL, attempt BIGINT NOT NULL,
        dealers TEXT NOT NULL, state TEXT NOT NULL, round BIGINT NOT NULL, sealed BLOB,
        started_at BIGINT NOT NULL, code TEXT NOT NULL, message TEXT NOT NULL, compute_us BIGINT NOT NULL)""",
    # R24: only one ceremony that changes shares runs per vault. The node enforces that as the coordinator
    # does.
    "CREATE UNIQUE INDEX IF NOT EXISTS one_running_session ON sessions (vault_id) WHERE state = 'running'",
    """CREATE TABLE IF NOT EXISTS outgoing (
        session_id TEXT NOT NULL, type BIGINT NOT NULL, round BIGINT NOT NULL, recipient BIGINT NOT NULL,
        envelope BLOB NOT NULL, delivered BIGINT NOT NULL DEFAULT 0,
        PRIMARY KEY (session_id, type, round, recipient))""",
    """CREATE TABLE IF NOT EXISTS incoming (
        session_id TEXT NOT NULL, round BIGINT NOT NULL, sender BIGINT NOT NULL, envelope BLOB NOT NULL,
        PRIMARY KEY (session_id, round, sender))""",
    # This holds pairs of signed messages that cannot both be honest, as evidence for people (R22).
    """CREATE TABLE IF NOT EXISTS evidence (
        session_id TEXT NOT NULL, kind TEXT NOT NULL, round BIGINT NOT NULL, sender BIGINT NOT NULL,
        first BLOB NOT NULL, second BLOB NOT NULL, delivered BIGINT NOT NULL,
        PRIMARY KEY (session_id, kind, round, sender))""",
    # A row stays when its share is erased, so that a set that was prepared once is never prepared again
    # (R26).
    """CREATE TABLE IF NOT EXISTS share_sets (
        number SERIAL PRIMARY KEY, group_id TEXT NOT NULL, epoch BIGINT NOT NULL, digest TEXT NOT NULL,
        attempt BIGINT NOT NULL, session_id TEXT NOT NULL UNIQUE, base BLOB NOT NULL, state TEXT NOT NULL,
        vault_id TEXT NOT NULL, domain TEXT NOT NULL, role TEXT NOT NULL, sealed BLOB NOT NULL,
        certificate BLOB NOT NULL, erase_at BIGINT NOT NULL)""",
    # This holds the pairwise ECDSA secrets of a share. They are in no backup, and are erased with the share
    # (R30).
    """CREATE TABLE IF NOT EXISTS share_pairs (session_id TEXT PRIMARY KEY, sealed BLOB NOT NULL)""",
    # This holds the peers with whom this node never signs again, for each share set (bans.py).
    """CREATE TABLE IF NOT EXISTS bans (
        certificate_hash BLOB NOT NULL, peer BIGINT NOT NULL, code TEXT NOT NULL, time BIGINT NOT NULL,
        PRIMARY KEY (certificate_hash, peer))""",
    """CREATE TABLE IF NOT EXISTS statements (
        session_id TEXT NOT NULL, node_id TEXT NOT NULL, state TEXT NOT NULL, group_id TEXT NOT NULL,
        statement TEXT NOT NULL, delivered BIGINT NOT NULL, PRIMARY KEY (session_id, node_id, state))""",
    """CREATE TABLE IF NOT EXISTS quarantine (
        vault_id TEXT NOT NULL, role TEXT NOT NULL, epoch BIGINT NOT NULL, code TEXT NOT NULL,
        message TEXT NOT NULL, since BIGINT NOT NULL, PRIMARY KEY (vault_id, role))""",
    # `anchor` is canonical JSON (wire.trust_anchor).
    """CREATE TABLE IF NOT EXISTS anchors (
        vault_id TEXT PRIMARY KEY, anchor TEXT NOT NULL, checked_how TEXT NOT NULL, pinned_by TEXT NOT NULL,
        pinned_at BIGINT NOT NULL, mac BLOB NOT NULL)""",
    # This holds the certificates that were verified back to the anchor. `group_id` is '' if this node has not
    # seen the roster.
    """CREATE TABLE IF NOT EXISTS certificates (
        hash BLOB PRIMARY KEY, vault_id TEXT NOT NULL, group_id TEXT NOT NULL, epoch BIGINT NOT NULL,
        certificate BLOB NOT NULL, mac BLOB NOT NULL)""",
    # This holds the ids of replaced nodes (R6). The vault id '' marks a node that the operator has unpinned
    # (pins.py).
    """CREATE TABLE IF NOT EXISTS revoked (
        vault_id TEXT NOT NULL, node_id TEXT NOT NULL, PRIMARY KEY (vault_id, node_id))""",
    # All share sets of the group up to this epoch are retired: no new set is dealt from them (R26).
    """CREATE TABLE IF NOT EXISTS retired (
        vault_id TEXT NOT NULL, group_id TEXT NOT NULL, epoch BIGINT NOT NULL,
        PRIMARY KEY (vault_id, group_id))""",
    # This holds the vaults whose whole private keys were exported (R19).
    "CREATE TABLE IF NOT EXISTS exported (vault_id TEXT PRIMARY KEY, time BIGINT NOT NULL)",
    # This holds keys that were loaded for an Import, or generated to decrypt an Export
    # (`signers/store/tables/waiting_keys.py`).
    """CREATE TABLE IF NOT EXISTS private_keys (
        name TEXT PRIMARY KEY, purpose TEXT NOT NULL, vault_id TEXT NOT NULL, made_at BIGINT NOT NULL,
        sealed BLOB NOT NULL)""",
    # This holds the node's countersignatures of the coordinator's audit log, and the first alarm of each kind
    # (audit_watch.py).
    """CREATE TABLE IF NOT EXISTS audit_words (
        verdict TEXT NOT NULL, sequence BIGINT NOT NULL, word TEXT NOT NULL,
        delivered BIGINT NOT NULL DEFAULT 0, PRIMARY KEY (verdict, sequence))""",
    """CREATE TABLE IF NOT EXISTS log (
        id SERIAL PRIMARY KEY, time BIGINT NOT NULL, code TEXT NOT NULL, message TEXT NOT NULL)""",
    # This holds the keys of authority domains other than vaults (signers.rooms). `source` is the key from
    # which this one is derived. `room` is where its ceremony runs, and is '' once that has ended.
    """CREATE TABLE IF NOT EXISTS local_keys (
        key_id TEXT PRIMARY KEY, domain TEXT NOT NULL, role TEXT NOT NULL, owner TEXT NOT NULL,
        party_id TEXT NOT NULL, state TEXT NOT NULL, source TEXT NOT NULL, room TEXT NOT NULL,
        relay TEXT NOT NULL, created_at BIGINT NOT NULL, started_at BIGINT NOT NULL,
        exported BIGINT NOT NULL, message TEXT NOT NULL,
        party BLOB NOT NULL, session BLOB NOT NULL, share BLOB NOT NULL, pairs BLOB NOT NULL,
        certificate BLOB NOT NULL)""",
    # R24: only one ceremony that changes shares runs per key.
    """CREATE UNIQUE INDEX IF NOT EXISTS one_local_ceremony ON local_keys (domain, source)
        WHERE state = 'running' AND source <> ''""",
    # These two tables hold the owner of each wallet, and the user tokens that the wallet signer has seen.
    """CREATE TABLE IF NOT EXISTS wallets (
        wallet_id TEXT PRIMARY KEY, environment_id TEXT NOT NULL, subject TEXT NOT NULL,
        share_set TEXT NOT NULL)""",
    """CREATE TABLE IF NOT EXISTS wallet_tokens (
        environment_id TEXT NOT NULL, token_id TEXT NOT NULL, order_hash BLOB NOT NULL,
        expires BIGINT NOT NULL, PRIMARY KEY (environment_id, token_id, order_hash))""",
    # The remaining tables belong to the node's own API.
    """CREATE TABLE IF NOT EXISTS api_users (
        user_id TEXT PRIMARY KEY, name TEXT UNIQUE, created_at BIGINT NOT NULL, policy_id TEXT NOT NULL)""",
    # `lookup` finds the row of an API key and reveals nothing about the key. `expires_at` is in Unix
    # milliseconds, or 0 for never.
    """CREATE TABLE IF NOT EXISTS api_keys (
        lookup BLOB PRIMARY KEY, user_id TEXT NOT NULL, rights TEXT NOT NULL, expires_at BIGINT NOT NULL,
        mac BLOB NOT NULL)""",
    "CREATE TABLE IF NOT EXISTS api_rules (rule_id TEXT PRIMARY KEY, name TEXT UNIQUE, rule TEXT NOT NULL)",
    "CREATE TABLE IF NOT EXISTS api_policies (policy_id TEXT PRIMARY KEY, name TEXT UNIQUE)",
    """CREATE TABLE IF NOT EXISTS api_policy_rules (
        policy_id TEXT NOT NULL, rule_id TEXT NOT NULL, PRIMARY KEY (policy_id, rule_id))""",
    # The key is the party id, which all successors of a key share, so that a refresh does not remove a
    # policy.
    "CREATE TABLE IF NOT EXISTS api_key_policies (party_id TEXT PRIMARY KEY, policy_id TEXT NOT NULL)",
    """CREATE TABLE IF NOT EXISTS api_uses (
        rule_id TEXT NOT NULL, party_id TEXT NOT NULL, time BIGINT NOT NULL)""",
    "CREATE INDEX IF NOT EXISTS api_uses_by_rule ON api_uses (rule_id, party_id, time)",
)
# This holds past requests with their proofs (history.py). `proved` is 1 once the request is known to have
# succeeded.
_HISTORY = """CREATE TABLE history (
    digest TEXT PRIMARY KEY, vault_id TEXT NOT NULL, request_id TEXT NOT NULL, documents TEXT NOT NULL,
    proved BIGINT NOT NULL)"""
# These indexes keep the cost of a sync independent of how much the node has signed and refreshed.
_BY_STATE = (
    "CREATE INDEX IF NOT EXISTS requests_by_state ON requests (state, received_at)",
    "CREATE INDEX IF NOT EXISTS requests_by_verdict ON requests (verdict, received_at)",
    "CREATE INDEX IF NOT EXISTS sessions_by_state ON sessions (state)",
    "CREATE INDEX IF NOT EXISTS share_sets_by_state ON share_sets (state, group_id)",
    "CREATE INDEX IF NOT EXISTS statements_by_delivery ON statements (delivered)",
    "CREATE INDEX IF NOT EXISTS certificates_by_group ON certificates (group_id, epoch)",
)
# This holds the notifications to the holder, and how often their confirmation codes were tried
# (`signers/store/tables/notification_log.py`).
_NOTIFICATIONS = """CREATE TABLE letters (
    digest TEXT PRIMARY KEY, sent_at BIGINT NOT NULL, due_at BIGINT NOT NULL, failures BIGINT NOT NULL,
    tries BIGINT NOT NULL, answer TEXT NOT NULL, answered BIGINT NOT NULL)"""
# This holds the nonces and coins for which the node has signed, with the requests
# (`signers/store/tables/signed_nonces.py`).
_SIGNED_NONCES = "CREATE TABLE slots (slot TEXT NOT NULL, digest TEXT NOT NULL, PRIMARY KEY (slot, digest))"
# This holds the holders' signed freezes in `word` (freezes.py). `time` is in Unix milliseconds. `lifted` is 1
# once a PolicyChange has lifted the freeze.
_FREEZES = """CREATE TABLE freezes (
    vault_id TEXT NOT NULL, node_id TEXT NOT NULL, time BIGINT NOT NULL, word TEXT NOT NULL,
    lifted BIGINT NOT NULL, PRIMARY KEY (vault_id, node_id))"""
# This holds the spending of the last 24 hours (`signers/store/tables/spending.py`). `paid` is what the
# request's transaction at `position` pays.
_PAYMENTS = (
    """CREATE TABLE payments (
        digest TEXT NOT NULL, position BIGINT NOT NULL, vault_id TEXT NOT NULL, time BIGINT NOT NULL,
        slots TEXT NOT NULL, paid TEXT NOT NULL, PRIMARY KEY (digest, position))""",
    "CREATE INDEX payments_by_vault ON payments (vault_id, time)",
)
# This holds the signed introductions for each request in `word` (introductions.py). `delivered` is 0 for the
# node's own introductions that are not sent yet.
_INTRODUCTIONS = """CREATE TABLE introductions (
    digest TEXT NOT NULL, node_id TEXT NOT NULL, introducer TEXT NOT NULL, word TEXT NOT NULL,
    delivered BIGINT NOT NULL, PRIMARY KEY (digest, node_id, introducer))"""
# `pending` holds the data from which the pairwise ECDSA secrets are computed, until they are in `sealed`. It
# is in the same row so that 0.1.0 erases it with the share.
_PENDING_PAIRS = (
    "ALTER TABLE share_pairs ADD COLUMN pending BLOB",
    "CREATE INDEX share_pairs_pending ON share_pairs (session_id) WHERE pending IS NOT NULL",
)
# Every sync looks for undelivered rows (`signers/store/tables/undelivered.py`).
_BY_DELIVERY = (
    "CREATE INDEX evidence_by_delivery ON evidence (delivered)",
    "CREATE INDEX audit_words_by_delivery ON audit_words (delivered)",
)
# These hold the requester of each signature, and the payments that were signed for each external id
# (signed_requests.py).
_SIGNED_REQUESTS = (
    """CREATE TABLE signed_requests (
        digest TEXT PRIMARY KEY, message_hash TEXT NOT NULL UNIQUE, keep_until BIGINT NOT NULL,
        problem TEXT NOT NULL, requester TEXT NOT NULL, external_id TEXT NOT NULL,
        payments_hash TEXT NOT NULL, first_expired BIGINT NOT NULL)""",
    "CREATE INDEX signed_requests_by_age ON signed_requests (keep_until)",
    "CREATE INDEX signed_requests_with_problems ON signed_requests (digest) WHERE problem <> ''",
    """CREATE TABLE external_ids (
        requester TEXT NOT NULL, external_id TEXT NOT NULL, payments_hash TEXT NOT NULL,
        request_id TEXT NOT NULL, PRIMARY KEY (requester, external_id))""",
)
# This holds the digest that each request id is bound to, and whether the request has ended for good
# (request_ids.py).
_REQUEST_IDS = (
    "CREATE TABLE request_ids (request_id TEXT PRIMARY KEY, digest TEXT NOT NULL, final_state TEXT NOT NULL)",
    "CREATE INDEX request_ids_by_digest ON request_ids (digest)",
    """INSERT INTO request_ids SELECT request_id, digest, CASE
        WHEN code = 'already_ended' THEN 'ended'
        WHEN state IN ('open', 'Failed', 'AwaitingApproval') THEN '' ELSE state END
        FROM requests WHERE request_id <> '' ORDER BY received_at ON CONFLICT DO NOTHING""",
)
# See pending_changes.py, approved_payments.py, `signers/store/tables/notice_queue.py` and policy_status.py.
# Only releases before 0.8.0 use `peer_protocols`.
_GOVERNANCE_AND_NOTICES = (
    """CREATE TABLE pending_changes (
        digest TEXT PRIMARY KEY, vault_id TEXT NOT NULL, request_id TEXT NOT NULL, outcome TEXT NOT NULL,
        intent TEXT NOT NULL, new_policy TEXT NOT NULL, main_group_id TEXT NOT NULL)""",
    """CREATE TABLE approved_payments (
        payment TEXT NOT NULL, digest TEXT NOT NULL, time BIGINT NOT NULL, PRIMARY KEY (payment, digest))""",
    "CREATE INDEX approved_payments_by_time ON approved_payments (time)",
    "CREATE TABLE notices (key TEXT PRIMARY KEY, text TEXT NOT NULL, time BIGINT NOT NULL)",
    """CREATE TABLE peer_protocols (
        protocol TEXT NOT NULL, node_id TEXT NOT NULL, PRIMARY KEY (protocol, node_id))""",
    "CREATE TABLE policy_status (vault_id TEXT PRIMARY KEY, statement TEXT NOT NULL, gaps TEXT NOT NULL)",
)
# This holds the browser sessions of the node's page (signers.web.sessions).
_PAGE_SESSIONS = "CREATE TABLE page_sessions (mac BLOB PRIMARY KEY, expires BIGINT NOT NULL)"
_BY_EXTERNAL_ID = "CREATE INDEX signed_requests_by_external_id ON signed_requests (external_id)"
_IS_COMPLETE = "ALTER TABLE signed_requests ADD COLUMN is_complete BIGINT NOT NULL DEFAULT 0"
_SWEEP_GAS = "ALTER TABLE signed_requests ADD COLUMN sweep_gas TEXT NOT NULL DEFAULT ''"
_REQUEST_NOTE = "ALTER TABLE requests ADD COLUMN note TEXT NOT NULL DEFAULT ''"
# Only a wallet signer uses this table (signers/wallets). `copied` and `blocked` are JSON lists.
_WALLET_RECORDS = (
    """CREATE TABLE wallet_records (
    wallet_id TEXT PRIMARY KEY, issuer TEXT NOT NULL, revision BIGINT NOT NULL, counter BIGINT NOT NULL,
    state TEXT NOT NULL, copied TEXT NOT NULL, listing TEXT NOT NULL, blocked TEXT NOT NULL,
    dirty BIGINT NOT NULL)""",
    "CREATE INDEX wallets_by_subject ON wallets (environment_id, subject)",
)
_IS_COBO = "ALTER TABLE signed_requests ADD COLUMN is_cobo BIGINT NOT NULL DEFAULT 0"
_FIRST_SIGNED_AT = "ALTER TABLE signed_requests ADD COLUMN first_signed_at BIGINT NOT NULL DEFAULT 0"
_OUTPUT_IDS = "ALTER TABLE signed_requests ADD COLUMN output_ids TEXT NOT NULL DEFAULT ''"
_IS_COMPLETE_0_7 = "ALTER TABLE signed_requests ADD COLUMN is_complete_0_7 BIGINT NOT NULL DEFAULT 0"
_TRANSFER_HASH = "ALTER TABLE signed_requests ADD COLUMN transfer_hash TEXT NOT NULL DEFAULT ''"
# This holds the attachments of vault policies (attachments.py). Older software refuses such policies.
_ATTACHMENTS = """CREATE TABLE attachments (
    hash TEXT PRIMARY KEY, approved BIGINT NOT NULL, size BIGINT NOT NULL, content TEXT NOT NULL)"""
# These keep the cost of a wallet's ceremony independent of the number of wallets.
_LOCAL_KEY_INDEXES = (
    "CREATE INDEX local_keys_by_owner ON local_keys (owner, domain, created_at)",
    "CREATE INDEX local_keys_by_source ON local_keys (source, domain)",
)
# These serve the compaction of closed requests (`signers/workflow/compaction.py`). `compacted_nonces` takes
# over from `slots`, and `external_id_hashes` from `external_ids`.
_COMPACTION = (
    "ALTER TABLE requests ADD COLUMN retain_from BIGINT NOT NULL DEFAULT 0",
    """CREATE INDEX requests_to_compact ON requests (retain_from)
        WHERE state <> 'open' AND verdict <> 'compacted'""",
    "CREATE INDEX requests_by_id ON requests (request_id)",
    "CREATE INDEX slots_by_digest ON slots (digest)",
    "CREATE INDEX letters_by_time ON letters (sent_at)",
    """CREATE TABLE compacted_nonces (
        hash BLOB NOT NULL, kind TEXT NOT NULL, request_id TEXT NOT NULL, PRIMARY KEY (hash, kind))""",
    """CREATE TABLE external_id_hashes (
        hash BLOB PRIMARY KEY, payments_hash TEXT NOT NULL, request_id TEXT NOT NULL)""",
    # Earlier releases kept a passkey approval even if they deleted its request. Nothing reads those rows.
    """DELETE FROM passkey_votes WHERE decision = 'approve'
        AND NOT EXISTS (SELECT 1 FROM requests WHERE requests.digest = passkey_votes.digest)""",
)
# This holds the running total of each vault's payments (`signers/store/tables/spending.py`). `oldest` is the
# time of the vault's oldest payment when the total was saved, or 0 if it had none.
_SPENDING_TOTALS = (
    "ALTER TABLE payments ADD COLUMN summed BIGINT NOT NULL DEFAULT 0",
    "CREATE INDEX payments_not_summed ON payments (vault_id) WHERE summed <> 1",
    "CREATE TABLE spending_totals (vault_id TEXT PRIMARY KEY, paid TEXT NOT NULL, oldest BIGINT NOT NULL)",
)
# These keep the cost of a request independent of the number of vaults and wallets.
_BY_VAULT = (
    "CREATE INDEX share_sets_by_vault ON share_sets (vault_id, state)",
    "CREATE INDEX share_sets_by_group ON share_sets (group_id)",
    "CREATE INDEX share_sets_by_erasure ON share_sets (state, erase_at)",
    "CREATE INDEX certificates_by_vault ON certificates (vault_id)",
    "CREATE INDEX history_by_vault ON history (vault_id, request_id)",
    "CREATE INDEX anchors_by_age ON anchors (pinned_at)",
    "CREATE INDEX local_keys_by_party ON local_keys (party_id, domain)",
    "CREATE INDEX local_keys_by_room ON local_keys (room, domain)",
    "CREATE INDEX wallet_tokens_by_expiry ON wallet_tokens (expires)",
)
# See facts.py. `paid` is 0 while only a cancellation was signed for the external id. `kind` keeps the meaning
# of a signed nonce in a backup, which has no requests. Rows of older releases get the meaning that they had.
_FACTS = (
    """CREATE TABLE facts (
        subject TEXT NOT NULL, digest TEXT NOT NULL, request_id TEXT NOT NULL, time BIGINT NOT NULL,
        value TEXT NOT NULL, keep_until BIGINT NOT NULL, PRIMARY KEY (subject, digest))""",
    "CREATE INDEX facts_by_expiry ON facts (keep_until)",
    "ALTER TABLE external_id_hashes ADD COLUMN paid BIGINT NOT NULL DEFAULT 1",
    "ALTER TABLE slots ADD COLUMN kind TEXT NOT NULL DEFAULT 'payment'",
)
_VAULT_NAMES = "CREATE TABLE vault_names (vault_id TEXT PRIMARY KEY, name TEXT NOT NULL)"
# See history.py. `number` is the order in which the requests were stored.
_PROVED_HISTORY = (
    "ALTER TABLE history ADD COLUMN number BIGINT NOT NULL DEFAULT 0",
    "ALTER TABLE history ADD COLUMN mac BLOB",
    "ALTER TABLE history ADD COLUMN request_digest TEXT NOT NULL DEFAULT ''",
    "CREATE INDEX history_by_request ON history (request_digest)",
    "CREATE INDEX history_by_number ON history (number)",
    "CREATE INDEX history_by_state ON history (vault_id, proved)",
    """CREATE TABLE history_status (
        vault_id TEXT PRIMARY KEY, tip TEXT NOT NULL, applied TEXT NOT NULL, conflict TEXT NOT NULL,
        usable TEXT NOT NULL)""",
)
STEPS = (
    SchemaStep("0.1.0", _INITIAL_SCHEMA, only_adds=True),
    SchemaStep("0.2.0", (_HISTORY,), only_adds=True),
    SchemaStep("0.2.0", _BY_STATE, only_adds=True),
    SchemaStep("0.2.0", (_NOTIFICATIONS,), only_adds=True),
    SchemaStep("0.2.0", (_SIGNED_NONCES,), only_adds=True),
    SchemaStep("0.2.0", (_FREEZES,), only_adds=True),
    SchemaStep("0.2.0", _PAYMENTS, only_adds=True),
    SchemaStep("0.2.0", (_INTRODUCTIONS,), only_adds=True),
    SchemaStep("0.2.0", _BY_DELIVERY, only_adds=True),
    SchemaStep("0.2.0", _PENDING_PAIRS, only_adds=True),
    SchemaStep("0.3.0", _SIGNED_REQUESTS, only_adds=True),
    SchemaStep("0.3.0", _REQUEST_IDS, only_adds=True),
    SchemaStep("0.3.0", _GOVERNANCE_AND_NOTICES, only_adds=True),
    SchemaStep("0.3.0", (_PAGE_SESSIONS,), only_adds=True),
    SchemaStep("0.3.0", (_BY_EXTERNAL_ID,), only_adds=True),
    SchemaStep("0.3.0", (_TRANSFER_HASH,), only_adds=True),
    SchemaStep("0.3.0", (_ATTACHMENTS,), only_adds=True),
    SchemaStep("0.3.0", _LOCAL_KEY_INDEXES, only_adds=True),
    SchemaStep("0.3.0", _COMPACTION, only_adds=True),
    SchemaStep("0.3.0", _SPENDING_TOTALS, only_adds=True),
    SchemaStep("0.3.0", _BY_VAULT, only_adds=True),
    SchemaStep("0.4.0", _FACTS, only_adds=True),
    SchemaStep("0.4.0", (_IS_COMPLETE,), only_adds=True),
    SchemaStep("0.4.0", (_VAULT_NAMES,), only_adds=True),
    SchemaStep("0.5.0", _PROVED_HISTORY, only_adds=True),
    SchemaStep("0.5.0", (_SWEEP_GAS,), only_adds=True),
    SchemaStep("0.5.0", (_IS_COBO,), only_adds=True),
    SchemaStep("0.6.0", (_REQUEST_NOTE,), only_adds=True),
    SchemaStep("0.6.0", _WALLET_RECORDS, only_adds=True),
    SchemaStep("0.7.0", (_FIRST_SIGNED_AT,), only_adds=True),
    SchemaStep("0.7.0", (_OUTPUT_IDS,), only_adds=True),
    SchemaStep("0.7.0", (_IS_COMPLETE_0_7,), only_adds=True),
)

# This records the applied steps. `only_adds` (1 or 0) is stored for software that does not know the step.
_STEPS_TABLE = """CREATE TABLE IF NOT EXISTS schema_steps (
    number BIGINT PRIMARY KEY, since TEXT NOT NULL, only_adds BIGINT NOT NULL)"""


def migrate(database: NodeDatabase, steps: Sequence[SchemaStep] = STEPS) -> None:
    """Apply the migration steps that the database lacks, each in its own transaction.

    Raises NodeError store_too_new, and changes nothing, if the database has a step that only newer software
    can work with.
    """
    with database.exclusive_transaction():
        applied = _count_applied_steps(database, len(steps))
    for number, step in enumerate(steps[applied:], start=applied + 1):
        with database.exclusive_transaction():
            # Another process of the node may have applied the step in the meantime.
            if _count_applied_steps(database, len(steps)) < number:
                for statement in step.statements:
                    database.execute(statement)
                database.execute(
                    "INSERT INTO schema_steps (number, since, only_adds) VALUES (?, ?, ?)",
                    (number, step.since, int(step.only_adds)),
                )


def _count_applied_steps(database: NodeDatabase, known: int) -> int:
    """Return the number of applied steps. `known` is the number of steps that this software knows.

    Raises NodeError store_too_new.
    """
    database.execute(_STEPS_TABLE)
    rows = database.rows("SELECT number, since, only_adds FROM schema_steps ORDER BY number")
    incompatible = [since for number, since, only_adds in rows if number > known and not only_adds]
    if incompatible:
        raise NodeError(
            "store_too_new",
            f"this node's database was upgraded by Quorate {incompatible[-1]}, but you are running"
            f" {VERSION}: install {incompatible[-1]} or later",
        )
    return len(rows)
