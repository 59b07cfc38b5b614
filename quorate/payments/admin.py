"""Read-only admin pages for addresses, accounts, transfers and sweeps."""

from django.db.models import Q

from foundation.audit.read_only_admin import SUPERUSERS_ONLY, register_table
from quorate.payments.models import (
    AccessCheck,
    Account,
    AddressCounter,
    Attempt,
    BalanceSnapshot,
    ChainFinality,
    CommitCounter,
    NodeAnswer,
    ReportedRequest,
    RestartWait,
    Sweep,
    SweepSender,
    Transfer,
    VaultRestore,
    WatchedAddress,
)

# These tables would show addresses that the vault has not given out (`tss.nodes.key_risk`).
_UNUSED = Q(vault__root_keys__is_unused=True)

register_table(
    Account,
    "vault__organisation",
    ("address", "chain_id", "vault", "blocked_nonce", "provider_error", "look_at"),
)
register_table(
    Transfer,
    "organisation",
    ("created_at", "id", "account", "nonce", "state", "transaction_hash", "external_id"),
)
register_table(
    Attempt,
    "transfer__organisation",
    ("created_at", "transfer", "request", "state", "transaction_hash", "broadcast_at", "refusal"),
)
register_table(AddressCounter, "vault__organisation", ("vault", "next_index"))
register_table(
    WatchedAddress,
    "vault__organisation",
    ("address", "vault", "index", "external_id", "label"),
    plural_name="watched addresses",
    hidden=_UNUSED,
)
register_table(
    BalanceSnapshot,
    "vault__organisation",
    ("vault", "chain_id", "block_number", "read_at", "error"),
    hidden=_UNUSED,
)
register_table(
    ChainFinality,
    SUPERUSERS_ONLY,
    ("chain_id", "has_finalized_block", "refusals"),
    plural_name="finality of chains",
)
register_table(
    Sweep,
    "vault__organisation",
    ("created_at", "vault", "chain_id", "asset", "external_id", "state_reason"),
    exclude=("signed_call",),
)
register_table(SweepSender, "sweep__vault__organisation", ("address", "sweep", "transfer", "skip_reason"))
register_table(AccessCheck, SUPERUSERS_ONLY, ("instance", "awaits_operator"))
register_table(CommitCounter, SUPERUSERS_ONLY, ("count", "counted_at", "restored_at"))
register_table(VaultRestore, "vault__organisation", ("vault", "cause", "entered_at", "ended_at", "waits_for"))
register_table(RestartWait, "vault__organisation", ("vault", "entered_at", "stops_signing"))
register_table(NodeAnswer, "node__organisation", ("node", "question", "complete_since"))
register_table(ReportedRequest, "request__organisation", ("request",))
