"""Models for EVM addresses and accounts, their transfers and sweeps, and restores of the database."""

import uuid
from functools import cached_property
from typing import TYPE_CHECKING, Any, ClassVar

from django.db import models
from django.db.models import F, Q
from django.db.models.functions import Upper
from django.utils import timezone

from chains.addresses import evm_checksum_address
from chains.decoders.ethereum import EvmTransaction
from chains.evm_networks import evm_chain
from foundation.runtime.models import Leased
from foundation.runtime.trigram_index import TrigramIndex
from tss.models import TssRequest
from vaults.models import ApiKey, Member, Node, Organisation, Vault
from wire.signing.transfer_request import EvmCall

if TYPE_CHECKING:
    # Field is generic only in the type stubs.
    _Field = models.Field[Any, Any]
else:
    _Field = models.Field

# Of the indexes that a restore has lost or that an administrator skips, at most this many are watched.
MAX_SKIPPED = 100_000


class Uint256Field(_Field):
    """An integer of any size, stored as text because SQLite would round a decimal column."""

    def get_internal_type(self) -> str:
        return "TextField"

    def from_db_value(self, value: str | None, *_: Any) -> int | None:
        return self.to_python(value)

    def to_python(self, value: Any) -> int | None:
        return None if value is None else int(value)

    def get_prep_value(self, value: Any) -> str | None:
        return None if value is None else str(int(value))


class BaseCounter(models.Model):
    """The columns by which addresses are allocated, on any kind of network."""

    next_index = models.BigIntegerField()
    # `next_index` holds only in the database with this identity (`quorate.restore.guard`). It is ""
    # until an administrator has stated the first free index.
    database_identity = models.CharField(max_length=100, blank=True)
    # This lists the ranges [start, end) of indexes that a worker must still add to the watched addresses.
    unwatched = models.JSONField(null=True, blank=True)

    class Meta:
        abstract = True

    def watch_until(self, index: int) -> None:
        """Let a worker watch the addresses from `next_index` up to this index, which is left out."""
        skipped = [self.next_index, min(index, self.next_index + MAX_SKIPPED)]
        if index > self.next_index and skipped not in (self.unwatched or ()):
            self.unwatched = [*(self.unwatched or ()), skipped]


class AddressCounter(BaseCounter):
    """The state of a vault's address allocation (`quorate.evm.addresses`). Its row is the lock."""

    vault = models.OneToOneField(Vault, on_delete=models.PROTECT, primary_key=True, related_name="+")

    def __str__(self) -> str:
        return f"{self.vault_id} at {self.next_index}"


class WatchedAddress(models.Model):
    """An EVM address of a vault that may receive money, on any chain. It is allocated if it has an id."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    index = models.BigIntegerField()
    # The address is in lower case, as in blocks. Two vaults with the same imported key share addresses.
    address = models.CharField(max_length=42)
    ends = models.CharField(max_length=8)  # See `accounts.address_ends`.
    external_id = models.CharField(max_length=255, blank=True)
    label = models.CharField(max_length=100, blank=True)
    created_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "index"], name="one_address_per_index"),
            models.UniqueConstraint(
                fields=["vault", "external_id"],
                condition=~Q(external_id=""),
                name="one_address_per_external_id",
            ),
        ]
        indexes: ClassVar = [
            models.Index(fields=["address"], name="watched_by_address"),
            models.Index(fields=["ends"], name="watched_by_ends"),
            models.Index(fields=["vault", "-created_at", "-id"], name="watched_by_vault"),
            models.Index(fields=["external_id"], name="watched_by_external_id"),
            models.Index(Upper("external_id"), name="watched_by_id_in_any_case"),
            TrigramIndex(fields=["label"], name="watched_by_label"),
        ]

    def __str__(self) -> str:
        return self.checksummed

    @cached_property
    def checksummed(self) -> str:
        return evm_checksum_address(bytes.fromhex(self.address[2:]))


class Account(Leased):
    """An address of a vault on one chain. Nonces are allocated under its lock (`accounts.lock_account`)."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="evm_accounts", db_index=False)
    chain_id = models.BigIntegerField()
    address = models.CharField(max_length=42)  # The address has its EIP-55 checksum.
    path = models.JSONField()
    # A worker handles the account at this time. It is null while there is nothing to do.
    look_at = models.DateTimeField(null=True, blank=True)
    # These are the number of consecutive passes in which the RPC provider failed, and its last error.
    failures = models.PositiveIntegerField(default=0)
    provider_error = models.CharField(max_length=500, blank=True)
    # This is the lowest nonce that cannot be broadcast yet, and why, if transfers wait behind it.
    blocked_nonce = models.BigIntegerField(null=True, blank=True)
    blocked_reason = models.CharField(max_length=500, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "chain_id", "address"], name="one_row_per_evm_account")
        ]
        indexes: ClassVar = [
            models.Index(fields=["look_at"], condition=Q(look_at__isnull=False), name="due_evm_account"),
            models.Index(fields=["address"], name="account_by_address"),
            models.Index(fields=["chain_id"], name="account_by_chain"),
            models.Index(F("vault"), F("path__4"), name="account_by_index"),
        ]

    def __str__(self) -> str:
        return f"{self.address} on chain {self.chain_id}"


class BalanceSnapshot(Leased):
    """The cached balances of a vault's addresses on one chain (`quorate.evm.balance_cache`)."""

    vault = models.ForeignKey(Vault, on_delete=models.CASCADE, related_name="+", db_index=False)
    chain_id = models.BigIntegerField()
    # A worker reads the balances again at this time.
    look_at = models.DateTimeField(db_index=True)
    # These are the end of the last try, and its error if it failed.
    checked_at = models.DateTimeField(null=True, blank=True)
    error = models.CharField(max_length=500, blank=True)
    # These describe the last successful reading. `provider` is a host name, never a URL.
    read_at = models.DateTimeField(null=True, blank=True)
    block_number = models.BigIntegerField(null=True, blank=True)
    provider = models.CharField(max_length=500, blank=True)
    # This lists one `balance_cache.Holding` for each address and asset.
    holdings = models.JSONField(default=list)
    # This maps each address that has made transfers to its transaction count at the block.
    mined_counts = models.JSONField(default=dict)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "chain_id"], name="one_balance_snapshot_per_chain")
        ]

    def __str__(self) -> str:
        return f"{self.vault_id} on chain {self.chain_id}"


class ChainFinality(models.Model):
    """What a chain's providers have said about the tag `finalized` (`evm.tracking.finality`)."""

    chain_id = models.BigIntegerField(primary_key=True)
    has_finalized_block = models.BooleanField(default=False)
    refusals = models.PositiveIntegerField(default=0)

    def __str__(self) -> str:
        return evm_chain(self.chain_id)


class TransferState(models.TextChoices):
    """The state of a transfer. `quorate.payments.lifecycle.TRANSITIONS` lists the possible changes."""

    AWAITING_APPROVAL = "AwaitingApproval"
    SIGNED = "Signed"
    BROADCAST = "Broadcast"
    MINED = "Mined"
    CONFIRMED = "Confirmed"
    REVERTED = "Reverted"
    REPLACED = "Replaced"
    CANCELLED = "Cancelled"


OPEN_STATES = ("AwaitingApproval", "Signed", "Broadcast", "Mined")
# Replaced is not among these, because the unknown transaction that won may have made the same payment.
UNPAID_STATES = ("Cancelled", "Reverted")
_FATES = {
    "Confirmed": "was paid",
    "Cancelled": "was cancelled and not paid",
    "Reverted": "reverted and was not paid",
    "Replaced": "was replaced by a transaction that may have paid the same",
}


class BaseTransfer(models.Model):
    """The columns of the state machine. A transfer has one conflict key, which a chain accepts only once."""

    # Each network's model has these, with its own kind of account and attempt.
    account: Any
    attempts: Any
    fee_paid: Any

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="+", db_index=False)
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    external_id = models.CharField(max_length=255, blank=True)
    description = models.CharField(max_length=1000, blank=True)
    state = models.CharField(
        max_length=20, choices=TransferState.choices, default=TransferState.AWAITING_APPROVAL
    )
    state_reason = models.CharField(max_length=500, blank=True)
    version = models.PositiveIntegerField(default=0)
    # After a restore, another transfer has turned out to pay the same id, so this payment is never broadcast.
    is_duplicate = models.BooleanField(default=False, db_default=False)
    # After a restore, a held transfer keeps its key until somebody releases or cancels it.
    held = models.BooleanField(default=False, db_default=False)
    # This is the hash of the transaction that was mined, or else of the newest one that was broadcast, or
    # else of the newest signed one. A cancellation does not count.
    transaction_hash = models.CharField(max_length=66, blank=True)
    # These describe the transaction that has used the key, whether or not it is this transfer's. `outcome`
    # is the state that the transfer gets when that block is final, and `Mined` while there is no evidence of
    # what a token did. A reorg clears all of them.
    outcome = models.CharField(max_length=20, choices=TransferState.choices, blank=True)
    included_hash = models.CharField(max_length=66, blank=True)
    block_number = models.BigIntegerField(null=True, blank=True)
    block_hash = models.CharField(max_length=66, blank=True)
    mined_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now)
    updated_at = models.DateTimeField(default=timezone.now)

    class Meta:
        abstract = True

    def __str__(self) -> str:
        return str(self.id)

    @property
    def is_open(self) -> bool:
        return self.state in OPEN_STATES

    @property
    def fate(self) -> str:
        """Return what became of the payment, as the predicate of a sentence."""
        return _FATES.get(self.state, "may still be paid")

    @property
    def external_ids(self) -> list[str]:
        """Return all ids that the transfer uses up."""
        return [self.external_id] if self.external_id else []

    @property
    def conflict_key(self) -> tuple[str, int | str]:
        """Return the column and the value of what all of the transfer's transactions use."""
        raise NotImplementedError


class Transfer(BaseTransfer):
    """One call from an account, bound to one nonce for life, so that it can be executed at most once."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="transfers", db_index=False)
    account = models.ForeignKey(Account, on_delete=models.PROTECT, related_name="transfers", db_index=False)
    nonce = models.BigIntegerField()
    # This is false if the caller named the nonce. A gap that such a transfer leaves is not filled.
    nonce_allocated = models.BooleanField()
    # A gap filler pays nothing to its own account, so that the transfers behind an unused nonce can be mined.
    fills_gap = models.BooleanField(default=False)
    # These name the sweep that made the transfer, and the index of the address that it tops up with gas.
    sweep_id = models.UUIDField(null=True, blank=True)
    gas_for = models.BigIntegerField(null=True, blank=True)

    # These are the fields of the transaction. `to` is "" for a contract creation, and `data` is hex.
    to = models.CharField(max_length=42, blank=True)
    value = Uint256Field()
    data = models.TextField(blank=True)
    # These describe the payment as people read it. `token` is "" for the chain's coin, `asset` is "" if the
    # coin has no name, and `amount` is in base units.
    recipient = models.CharField(max_length=42, blank=True)
    token = models.CharField(max_length=42, blank=True)
    asset = models.CharField(max_length=16, blank=True)
    decimals = models.PositiveSmallIntegerField()
    amount = Uint256Field()

    # This is the fee in wei of this transfer's own transaction or cancellation, if it is in a block.
    fee_paid = Uint256Field(null=True, blank=True)
    gas_used = Uint256Field(null=True, blank=True)  # Releases before 0.6.0 left this null.
    # This is the amount in the token's Transfer events, or 0 if a trace shows that the token returned false.
    amount_received = Uint256Field(null=True, blank=True)
    # This is when a worker last looked for evidence about a transfer whose outcome is unknown or due.
    checked_at = models.DateTimeField(null=True, blank=True)
    # This is the audit label of the administrator who has settled such a transfer. Release 0.3.0 writes null.
    settled_by = models.CharField(max_length=64, null=True, blank=True)  # noqa: DJ001

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["vault", "external_id"],
                condition=~Q(external_id=""),
                name="one_transfer_per_external_id",
            )
        ]
        indexes: ClassVar = [
            models.Index(fields=["organisation", "-created_at", "-id"], name="transfer_by_organisation"),
            models.Index(fields=["organisation", "state", "-created_at", "-id"], name="transfer_by_state"),
            models.Index(fields=["vault", "-created_at", "-id"], name="transfer_by_vault"),
            models.Index(fields=["recipient", "-created_at", "-id"], name="transfer_by_recipient"),
            models.Index(fields=["external_id"], name="transfer_by_external_id"),
            models.Index(Upper("asset"), name="transfer_by_asset"),
            TrigramIndex(fields=["description"], name="transfer_by_description"),
            models.Index(fields=["account", "nonce"], name="transfer_by_nonce"),
            models.Index(
                fields=["account", "nonce"], condition=Q(state__in=OPEN_STATES), name="open_transfer"
            ),
            models.Index(
                fields=["vault", "created_at"],
                condition=Q(state__in=OPEN_STATES, outcome=""),
                name="unmined_transfer",
            ),
            models.Index(fields=["included_hash"], name="transfer_by_included_hash"),
        ]

    @property
    def conflict_key(self) -> tuple[str, int]:
        return "nonce", self.nonce

    @property
    def call(self) -> EvmCall:
        return EvmCall(bytes.fromhex(self.to[2:]), self.value, bytes.fromhex(self.data))

    @property
    def needs_settlement(self) -> bool:
        """Return whether the transaction is mined, and there is no evidence of whether the token paid."""
        return self.outcome == TransferState.MINED

    @property
    def amount_paid(self) -> int | None:
        """Return the amount that arrived, or None if the transfer has not paid or the amount is unknown."""
        if self.outcome != TransferState.CONFIRMED:
            return None
        return self.amount_received if self.token else self.amount  # type: ignore[no-any-return]


class AttemptState(models.TextChoices):
    """What became of an attempt's Sign request.

    `VOID` means that the request ended before signing began, so no signature can exist. `LOST` means that it
    ended afterwards: the coordinator has no signature, but a holder might.
    """

    PENDING = "pending"
    SIGNED = "signed"
    VOID = "void"
    LOST = "lost"


class RestoreFinding(models.TextChoices):
    """What is known after a restore about an attempt that the backup did not have as signed."""

    SIGNED = "signed", "A node has signed it."
    UNSIGNED = "unsigned", "The nodes have answered, and none has signed it."
    UNREPORTED = "unreported", "The nodes have answered without it, but the chain does not bear them out."
    UNKNOWN = "unknown", "Too few nodes have answered."


class BaseAttempt(models.Model):
    """One transaction for a transfer's conflict key: the original, a speed-up, or a cancellation."""

    transfer: Any
    transfer_id: Any
    position: Any

    request = models.ForeignKey(TssRequest, on_delete=models.PROTECT, related_name="+")
    cancels = models.BooleanField(default=False)
    state = models.CharField(max_length=10, choices=AttemptState.choices, default=AttemptState.PENDING)
    finding = models.CharField(
        max_length=10, choices=RestoreFinding.choices, blank=True, default="", db_default=""
    )
    # The coordinator never broadcasts a withheld transaction, and gives its nonce to the next transfer. That
    # applies to transactions made without an RPC provider, and to those that release 0.2.0 had sent.
    withheld = models.BooleanField(default=False)
    unsigned = models.TextField()  # Both forms of the transaction are hex.
    signed = models.TextField(blank=True)
    transaction_hash = models.CharField(max_length=66, blank=True, db_index=True)
    # These are the number of broadcasts so far, the time of the next one, and the provider's last refusal.
    sends = models.PositiveIntegerField(default=0)
    send_at = models.DateTimeField(null=True, blank=True)
    refusal = models.CharField(max_length=500, blank=True)
    created_at = models.DateTimeField(default=timezone.now)
    signed_at = models.DateTimeField(null=True, blank=True)
    broadcast_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        abstract = True

    @property
    def is_live(self) -> bool:
        """Return whether the coordinator will broadcast this transaction, now or once it is signed."""
        return self.state in (AttemptState.PENDING, AttemptState.SIGNED) and not self.withheld


class Attempt(BaseAttempt):
    """One transaction for a transfer's nonce: the original, a speed-up, or a cancellation."""

    transfer = models.ForeignKey(Transfer, on_delete=models.PROTECT, related_name="attempts", db_index=False)
    request = models.ForeignKey(TssRequest, on_delete=models.PROTECT, related_name="transfer_attempts")
    # This is the transaction's position among the payloads of the request. A batch payout has several.
    position = models.PositiveSmallIntegerField(default=0)
    # This is the most that the transaction can take from the account in wei: its value and its maximum fee.
    # On the OP Stack it includes a reserve for the L1 fee.
    max_cost = Uint256Field()
    # A speed-up may raise a gas limit that the caller did not name. Release 0.3.0 left this null.
    gas_named = models.BooleanField(null=True, blank=True)
    # This lists the sentences that the caller and the approvers should read. It is null if there are none.
    warnings = models.JSONField(null=True, blank=True)

    class Meta:
        ordering = ("id",)
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["transfer", "request"], name="one_attempt_per_request")
        ]

    def __str__(self) -> str:
        return f"{self.transfer_id} {self.request_id}"

    @cached_property
    def transaction(self) -> EvmTransaction:
        return EvmTransaction.parse(bytes.fromhex(self.unsigned))


class Sweep(Leased):
    """The order to move one asset from many of a vault's addresses into one (`evm.sweeps`)."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    external_id = models.CharField(max_length=255)
    terms_hash = models.CharField(max_length=64)  # See `SweepRequest.hash_terms`.
    description = models.CharField(max_length=1000, blank=True)
    target_group_id = models.CharField(max_length=36)
    # The Sign requests are created in the name of this API key, or else of this member.
    api_key = models.ForeignKey(ApiKey, on_delete=models.PROTECT, null=True, related_name="+", db_index=False)
    member = models.ForeignKey(Member, on_delete=models.PROTECT, null=True, related_name="+", db_index=False)
    signed_call = models.JSONField(null=True, blank=True)

    # `token` is "" for the chain's coin, and `gas_from` is "" if no gas is sent. Amounts are in base units.
    chain_id = models.BigIntegerField()
    token = models.CharField(max_length=42, blank=True)
    asset = models.CharField(max_length=16)
    decimals = models.PositiveSmallIntegerField()
    to = models.CharField(max_length=42)
    min_amount = Uint256Field()
    gas_from = models.CharField(max_length=42, blank=True)
    max_gas = Uint256Field()
    # More addresses had the minimum than one sweep takes.
    has_more = models.BooleanField()

    # A worker continues the sweep at this time. It is null once the sweep has finished.
    look_at = models.DateTimeField(null=True, blank=True)
    state_reason = models.CharField(max_length=500, blank=True)
    created_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "external_id"], name="one_sweep_per_external_id")
        ]
        indexes: ClassVar = [
            models.Index(fields=["look_at"], condition=Q(look_at__isnull=False), name="due_sweep"),
            models.Index(fields=["vault", "-created_at"], name="sweep_by_vault"),
        ]

    def __str__(self) -> str:
        return str(self.id)

    @property
    def state(self) -> str:
        return "Running" if self.look_at else "Finished"

    @property
    def wakeup_key(self) -> str:
        return f"sweep:{self.pk}"


class SweepSender(models.Model):
    """An address of a sweep. It gets at most one top-up, and then one transfer or a `skip_reason`."""

    IS_PENDING = Q(transfer=None, skip_reason="")

    sweep = models.ForeignKey(Sweep, on_delete=models.PROTECT, related_name="senders", db_index=False)
    index = models.BigIntegerField()
    address = models.CharField(max_length=42)
    # The sweep has decided whether the address gets a top-up.
    is_gas_decided = models.BooleanField(default=False)
    top_up = models.OneToOneField(Transfer, on_delete=models.PROTECT, null=True, related_name="+")
    transfer = models.OneToOneField(Transfer, on_delete=models.PROTECT, null=True, related_name="+")
    skip_reason = models.TextField(blank=True)

    class Meta:
        ordering = ("id",)
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["sweep", "index"], name="one_row_per_sender")
        ]

    def __str__(self) -> str:
        return self.address


class CommitCounter(models.Model):
    """The single row by which the coordinator notices an older copy of its database (`restore.detection`)."""

    # This names the counter's mark outside the database.
    key = models.UUIDField(default=uuid.uuid4)
    count = models.BigIntegerField(default=0)
    # Commits since `counted_at` were not counted, because the mark could not be read.
    is_behind = models.BooleanField(default=False, db_default=False)
    counted_at = models.DateTimeField()
    database_identity = models.CharField(max_length=100)  # See `guard.copy_identity`.
    # This is when all vaults last entered the state Restored.
    restored_at = models.DateTimeField(null=True, blank=True)
    # This identifies the SECRET_KEY under which the coordinator last ran. Releases before 0.8.0 store none.
    secret_fingerprint = models.CharField(max_length=32, blank=True, default="", db_default="")
    backed_up_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return str(self.count)


class AccessCheck(models.Model):
    """The single row that says whether withdrawn access may be back (`restore.access`)."""

    # This names the running database that was last compared with the record of withdrawn access.
    instance = models.CharField(max_length=200, blank=True)
    # This is `guard.database_identity()` at that comparison, by which a failover differs from a restart.
    database_identity = models.CharField(max_length=100, blank=True, default="", db_default="")
    # This is the time of the last counted commit before that database started.
    complete_until = models.DateTimeField(null=True, blank=True)
    # No request is served until the operator has reviewed access.
    awaits_operator = models.BooleanField(default=False)

    def __str__(self) -> str:
        return self.instance


class RestoreCause(models.TextChoices):
    """The reason why a vault entered the state Restored."""

    COMMAND = "command", "The operator has restored the database from a backup."
    LOST_COMMITS = "lost_commits", "The database lacks changes that it had stored, so it is an older copy."
    MOVED = "moved", "The database was loaded from a dump or moved, and may be an older copy."


class VaultRestore(models.Model):
    """A period in which a vault is in the state Restored (`quorate.restore`)."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="restores")
    cause = models.CharField(max_length=16, choices=RestoreCause.choices)
    # This is the best estimate of the backup's time.
    complete_until = models.DateTimeField()
    entered_at = models.DateTimeField()
    # A worker tries to end the state at `look_at`. `waits_for` says what was unknown at the last try.
    look_at = models.DateTimeField()
    waits_for = models.TextField(blank=True)
    ended_at = models.DateTimeField(null=True, blank=True)
    # An administrator has ended the state, so transfers may still be missing.
    is_incomplete = models.BooleanField(default=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault"], condition=Q(ended_at=None), name="one_open_restore")
        ]

    def __str__(self) -> str:
        return f"{self.vault_id} since {self.entered_at}"


class RestartWait(models.Model):
    """A vault that waits for evidence that the database is not behind (`quorate.restore.restarts`)."""

    vault = models.OneToOneField(Vault, on_delete=models.CASCADE, primary_key=True, related_name="+")
    # This is the time of the last counted commit before the restart.
    complete_until = models.DateTimeField()
    entered_at = models.DateTimeField()
    # After a failover, only the allocation of addresses waits.
    stops_signing = models.BooleanField()
    # These nodes were in contact at `complete_until`, so they would have seen later commits.
    witnesses = models.JSONField(default=list)

    def __str__(self) -> str:
        return f"{self.vault_id} since {self.entered_at}"


class NodeAnswer(models.Model):
    """A node's word that it has reported all that it signed since a time. Times are in Unix milliseconds."""

    node = models.OneToOneField(Node, on_delete=models.CASCADE, primary_key=True, related_name="+")
    question = models.BigIntegerField()  # See `Node.restore_question`.
    complete_since = models.BigIntegerField()

    def __str__(self) -> str:
        return str(self.pk)


class ReportedRequest(models.Model):
    """A request that a node has reported as signed, and whose transfers are not rebuilt yet."""

    request = models.OneToOneField(TssRequest, on_delete=models.CASCADE, primary_key=True, related_name="+")

    def __str__(self) -> str:
        return str(self.pk)
