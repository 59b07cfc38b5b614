"""Models for deposits, the ledger of watched addresses, and the positions of the scans."""

import uuid
from typing import Any, ClassVar

from django.db import models
from django.db.models import Q
from django.db.models.functions import Length, Now, Upper
from django.utils import timezone

from chains.evm_networks import evm_chain
from foundation.runtime.models import Leased
from quorate.payments.models import Uint256Field, WatchedAddress
from vaults.models import Organisation, Vault


class ChainCursor(Leased):
    """How far a chain is scanned. Every write to the chain's deposits and ledger locks this row."""

    chain_id = models.BigIntegerField(primary_key=True)
    look_at = models.DateTimeField()
    # The first scan begins shortly before this time. No later block was skipped.
    starts_at = models.DateTimeField()
    # This is the last final block that was scanned. The hash is "" before the first block.
    final_number = models.BigIntegerField(null=True, blank=True)
    final_hash = models.CharField(max_length=66, blank=True)
    # This lists the number and the hash of some later blocks that were scanned, the newest last.
    recent = models.JSONField(default=list)
    # These are the provider's newest block, and that block's time in the last pass that had no error.
    head_number = models.BigIntegerField(default=0)
    caught_up_at = models.DateTimeField(null=True, blank=True)
    # This counts the consecutive passes that failed.
    failures = models.PositiveIntegerField(default=0)
    error = models.CharField(max_length=500, blank=True)
    # This is the reading unless DEPOSIT_SCAN_MODES names one. It is false in the rows of release 0.4.0.
    is_selective = models.BooleanField(default=False, db_default=False)
    # The blocks from this one on were read without traces, and the coin's balances were not compared since.
    uncompared_from = models.BigIntegerField(null=True, blank=True)
    # A watched address has delegated to a contract (EIP-7702), so the full reading is used until this time.
    full_until = models.DateTimeField(null=True, blank=True)
    # These count the scan's requests by method, and those of the last day by the hour since 1970.
    requests = models.JSONField(default=dict, db_default={})
    hourly_requests = models.JSONField(default=dict, db_default={})

    def __str__(self) -> str:
        return evm_chain(self.chain_id)

    @property
    def tip(self) -> tuple[int, str]:
        """Return the number and the hash of the newest block that was scanned."""
        number, block_hash = self.recent[-1] if self.recent else (self.final_number or 0, self.final_hash)
        return number, block_hash


class VaultScan(models.Model):
    """A vault on one chain: its totals, its rescan, and the comparison of its ledger with the chain."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    chain_id = models.BigIntegerField()
    # This maps each token to the sums of `balance` and `unexplained`, as text because JSON numbers round.
    totals = models.JSONField(default=dict)
    # A rescan has these blocks left, and continues at `rescan_at`. That is null if there is no rescan.
    rescan_next = models.BigIntegerField(default=0)
    rescan_last = models.BigIntegerField(default=0)
    rescan_at = models.DateTimeField(null=True, blank=True)
    rescan_error = models.CharField(max_length=500, blank=True)
    # The rescan began with this block, which is null if release 0.6.0 or older has started it.
    rescan_first = models.BigIntegerField(null=True, blank=True)
    rescan_reaches_head = models.BooleanField(default=False, db_default=False)
    # A restore has lost addresses that were allocated after this time, and no rescan has read their past.
    lost_since = models.DateTimeField(null=True, blank=True)
    # The comparison continues at this time with this address index. It covers `tokens`, of which it could
    # not read `unread_tokens`. It last reached the vault's last address at `checked_at`.
    check_at = models.DateTimeField(default=timezone.now)
    check_index = models.BigIntegerField(default=0)
    tokens = models.JSONField(default=list)
    unread_tokens = models.JSONField(default=list)
    checked_at = models.DateTimeField(null=True, blank=True)
    # This is when a token, or an address that may have been used before, was last added. A finished rescan
    # moves it back to its own first block.
    extended_at = models.DateTimeField(null=True, blank=True)
    # This maps each token to the last block in which no difference is searched, because all balances were
    # compared since, or the token was not scanned yet. `check_block` was final when this comparison began.
    compared = models.JSONField(default=dict, db_default={})
    check_block = models.BigIntegerField(default=0, db_default=0)
    # The worker extends the vault's `DayTotals` at this time. It is null while they cover every movement.
    sum_at = models.DateTimeField(null=True, blank=True, db_default=Now())

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "chain_id"], name="one_scan_per_vault_and_chain")
        ]
        indexes: ClassVar = [
            models.Index(fields=["chain_id", "check_at"], name="due_balance_check"),
            models.Index(fields=["rescan_at"], condition=Q(rescan_at__isnull=False), name="due_rescan"),
            models.Index(fields=["chain_id", "sum_at"], name="due_day_totals"),
        ]

    def __str__(self) -> str:
        return f"{self.vault_id} on chain {self.chain_id}"


class DayTotals(models.Model):
    """A cache of the sums of all of a vault's movements on a chain, up to the time `through` on a UTC day."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    chain_id = models.BigIntegerField()
    through = models.DateTimeField()
    # This lists the token, the kind of movement and the signed sum, as text because JSON numbers round.
    sums = models.JSONField()

    class Meta:
        verbose_name_plural = "day totals"
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "chain_id", "through"], name="one_total_per_time")
        ]

    def __str__(self) -> str:
        return f"{self.vault_id} on {self.through:%Y-%m-%d}"


class TraceGap(models.Model):
    """Consecutive blocks whose traces are missing, in the scan for all vaults or in one vault's rescan."""

    chain_id = models.BigIntegerField()
    vault = models.ForeignKey(
        Vault, on_delete=models.PROTECT, related_name="+", null=True, blank=True, db_index=False
    )
    first = models.BigIntegerField()
    last = models.BigIntegerField()
    attempts = models.PositiveIntegerField(default=0)
    retry_at = models.DateTimeField()

    class Meta:
        indexes: ClassVar = [
            models.Index(fields=["chain_id", "last"], name="trace_gap_by_block"),
            models.Index(fields=["chain_id", "retry_at"], name="due_trace_gap"),
        ]

    def __str__(self) -> str:
        return f"blocks {self.first} to {self.last} of chain {self.chain_id}"


class DepositState(models.TextChoices):
    """The state of a deposit. A reorged deposit may be mined again. Confirmed and Voided are final."""

    MINED = "Mined"
    CONFIRMED = "Confirmed"
    REORGED = "Reorged"
    VOIDED = "Voided"


class HoldReason(models.TextChoices):
    """The reason why a deposit in a final block stays `Mined`."""

    BALANCE_TOO_LOW = "balance_too_low", "The address's balance grew by less than its reported deposits."
    NOT_IN_FINAL_BLOCK = "not_in_final_block", "The RPC provider no longer reports this payment in its block."
    WRONG_DECIMALS = "wrong_decimals", "The address book has the wrong number of decimals for this asset."
    UNREADABLE = "unreadable", "The block, the address's balance or the token's decimals cannot be read."
    ADJUSTED = "adjusted", "An administrator may already have booked this amount as an adjustment."
    UNKNOWN_TRANSFER = "unknown_transfer", "The vault paid this, and a restore may have lost that transfer."


class AssetAtAddress(models.Model):
    """The columns that name one asset at one address. `token` has its checksum, and is "" for the coin."""

    address = models.ForeignKey(WatchedAddress, on_delete=models.PROTECT, related_name="+", db_index=False)
    chain_id = models.BigIntegerField()
    token = models.CharField(max_length=42, blank=True)
    # `asset` is the symbol that the address book had at the time, and is "" if the coin has no name.
    asset = models.CharField(max_length=16, blank=True)
    decimals = models.PositiveSmallIntegerField()

    class Meta:
        abstract = True


class BaseDeposit(models.Model):
    """The columns that a deposit has on any kind of network."""

    # Each network's model has these too.
    address: Any
    amount: Any
    internal: Any

    id = models.UUIDField(primary_key=True, editable=False)  # It does not depend on the block.
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="+", db_index=False)
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    transaction_hash = models.CharField(max_length=66)
    position = models.PositiveIntegerField()
    state = models.CharField(max_length=10, choices=DepositState.choices)
    version = models.PositiveIntegerField(default=0)
    # A reorged deposit keeps the block that it was last in.
    block_number = models.BigIntegerField()
    block_hash = models.CharField(max_length=66)
    mined_at = models.DateTimeField()
    created_at = models.DateTimeField(default=timezone.now)
    updated_at = models.DateTimeField(default=timezone.now)

    class Meta:
        abstract = True

    def __str__(self) -> str:
        return str(self.id)


class Deposit(AssetAtAddress, BaseDeposit):
    """An amount that a watched address has received, in base units."""

    sender = models.CharField(max_length=42)
    amount = Uint256Field()
    # The sender is an address of the same vault, or only looks like the known address `resembles`.
    internal = models.BooleanField()
    resembles = models.CharField(max_length=42, blank=True)

    # The block was final when it was last read. Release 0.4.0 does not set this column or those below.
    is_final = models.BooleanField(default=False, db_default=False)
    # `sightings` counts the consecutive readings that agree on the deposit. `doubt` is a `HoldReason` that
    # the last reading gives by itself, and `hold_reason` is the one that was announced.
    sightings = models.PositiveIntegerField(default=0, db_default=0)
    doubt = models.CharField(max_length=20, blank=True, default="", db_default="")
    hold_reason = models.CharField(
        max_length=20, choices=HoldReason.choices, blank=True, default="", db_default=""
    )
    # A final block is read again until none of its deposits is `Mined`.
    rereads = models.PositiveIntegerField(default=0, db_default=0)
    reread_at = models.DateTimeField(null=True, blank=True)
    # This names the administrator who confirmed or voided the deposit while it was held.
    settled_by = models.TextField(blank=True, default="", db_default="")

    class Meta:
        indexes: ClassVar = [
            models.Index(fields=["organisation", "-created_at", "-id"], name="deposit_by_organisation"),
            models.Index(fields=["organisation", "updated_at"], name="deposit_by_update"),
            models.Index(fields=["vault", "-created_at", "-id"], name="deposit_by_vault"),
            models.Index(fields=["vault", "-mined_at", "-id"], name="deposit_by_block_time"),
            models.Index(fields=["address"], name="deposit_by_address"),
            models.Index(fields=["sender"], name="deposit_by_sender"),
            models.Index(fields=["transaction_hash"], name="deposit_by_hash"),
            models.Index(
                fields=["decimals", "amount", "asset", "-mined_at", "-id"], name="deposit_by_amount"
            ),
            models.Index(fields=["organisation", "-mined_at", "-id"], name="deposit_by_organisation_block"),
            models.Index(fields=["chain_id"], name="deposit_by_chain"),
            models.Index(Upper("asset"), name="deposit_by_asset"),
            models.Index(
                fields=["state", "-created_at", "-id"],
                condition=~Q(state="Confirmed"),
                name="deposit_by_state",
            ),
            models.Index(fields=["-created_at", "-id"], condition=Q(internal=True), name="internal_deposit"),
            models.Index(
                fields=["chain_id", "block_number"], condition=Q(state="Mined"), name="open_deposit"
            ),
            models.Index(fields=["address", "block_number"], name="deposit_by_address_block"),
            models.Index(
                fields=["chain_id", "reread_at"], condition=Q(reread_at__isnull=False), name="due_reread"
            ),
        ]


class Dated(models.Model):
    """The columns by which statements find a row. Releases before 0.6.0 leave them null."""

    # While this is null, the row waits for `quorate.evm.scanning.upkeep`.
    vault_id = models.UUIDField(null=True, blank=True)
    mined_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        abstract = True


class Outflow(AssetAtAddress, Dated):
    """All that has left an address in one block, with the fees, whoever sent the transactions."""

    amount = Uint256Field()
    # This divides `amount` into lists of a transaction's hash, the recipient (null for the fee) and the
    # amount as text. They may not cover all of the amount in the rows of releases before 0.6.0.
    parts = models.JSONField(default=list, db_default=[])
    # The address's own transactions account for this part. It is null in the rows of release 0.4.0.
    signed_amount = Uint256Field(null=True, blank=True)
    # Only a trace shows this part. It is null in the rows of release 0.4.0 too.
    traced_amount = Uint256Field(null=True, blank=True)
    # The address's own transactions in this block have the nonces in this range.
    first_nonce = models.BigIntegerField(null=True, blank=True)
    last_nonce = models.BigIntegerField(null=True, blank=True)
    # The block's receipts have yet to match its header. If a deposit depends on `signed_amount`, all of them
    # are read at `prove_at`.
    lacks_proof = models.BooleanField(default=False, db_default=False)
    prove_at = models.DateTimeField(null=True, blank=True)
    block_number = models.BigIntegerField()
    block_hash = models.CharField(max_length=66)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["chain_id", "block_number", "address", "token"], name="one_outflow_per_block"
            )
        ]
        indexes: ClassVar = [
            models.Index(fields=["address", "block_number"], name="outflow_by_address_block"),
            models.Index(fields=["chain_id", "vault_id", "mined_at", "id"], name="outflow_by_block_time"),
            models.Index(
                fields=["chain_id", "prove_at"], condition=Q(prove_at__isnull=False), name="due_proof"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.address_id} in block {self.block_number}"


class BalanceReading(Dated):
    """A balance after one block, as the provider reported it while it still had that state."""

    address = models.ForeignKey(WatchedAddress, on_delete=models.PROTECT, related_name="+", db_index=False)
    chain_id = models.BigIntegerField()
    token = models.CharField(max_length=42, blank=True)
    balance = Uint256Field()
    block_number = models.BigIntegerField()
    block_hash = models.CharField(max_length=66)
    is_final = models.BooleanField(default=False)
    # No record explains this part of the change since the previous reading. Its cause is searched from the
    # block `search_from` on. That is null, and the difference stays 0, for money from before the scan.
    difference = Uint256Field(default=0, db_default="0")
    search_from = models.BigIntegerField(null=True, blank=True)
    searches = models.PositiveIntegerField(default=0, db_default=0)
    search_at = models.DateTimeField(null=True, blank=True)
    # This lists the blocks that the last search has found, for the time when their state is gone.
    suspects = models.JSONField(null=True, blank=True)
    # The ledger's deposits and outflows lack this part of the change. Unlike `difference`, it includes booked
    # adjustments, and money from before the scan if the reading `is_first` of its balance.
    unrecorded = Uint256Field(default=0, db_default="0")
    is_first = models.BooleanField(default=False, db_default=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["address", "chain_id", "token", "block_number"], name="one_reading_per_block"
            )
        ]
        indexes: ClassVar = [
            models.Index(fields=["chain_id", "block_number"], name="reading_by_block"),
            models.Index(fields=["chain_id", "token"], condition=~Q(difference=0), name="open_difference"),
            models.Index(fields=["chain_id"], condition=Q(vault_id=None), name="undated_reading"),
            models.Index(
                fields=["chain_id", "vault_id", "mined_at", "id"],
                condition=~Q(unrecorded=0),
                name="unrecorded_change",
            ),
            models.Index(
                fields=["chain_id", "vault_id", "mined_at"],
                condition=Q(is_first=True) & ~Q(unrecorded=0),
                name="earlier_money",
            ),
            models.Index(
                fields=["chain_id", "search_at"], condition=Q(search_at__isnull=False), name="due_search"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.address_id} after block {self.block_number}"


class Adjustment(AssetAtAddress):
    """An unexplained difference up to a block, which an administrator has booked. It may be negative."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+")
    amount = Uint256Field()
    block_number = models.BigIntegerField()
    note = models.TextField()
    created_at = models.DateTimeField(default=timezone.now)

    class Meta:
        indexes: ClassVar = [models.Index(fields=["address"], name="adjustment_by_address")]

    def __str__(self) -> str:
        return str(self.id)


class AddressBalance(AssetAtAddress):
    """The deposits and adjustments less the outflows, plus the difference `unexplained` from the chain."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    balance = Uint256Field(default=0)
    unexplained = Uint256Field(default=0)
    # The balance has changed since it was compared with the chain.
    is_due = models.BooleanField(default=False)
    # `unexplained` last changed at this block. If a reorg replaces it, the balance is compared again.
    block_number = models.BigIntegerField(null=True, blank=True)
    block_hash = models.CharField(max_length=66, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["address", "chain_id", "token"], name="one_balance_per_asset")
        ]
        indexes: ClassVar = [
            models.Index(fields=["vault", "id"], name="balance_by_vault"),
            models.Index(
                fields=["vault", "id"], condition=~Q(balance=0, unexplained=0), name="listed_balance"
            ),
            # The amounts are text, so a longer one is higher.
            models.Index(
                "vault", "chain_id", "token", Length("balance"), "balance", name="balance_by_amount"
            ),
            models.Index(fields=["chain_id", "block_number"], name="balance_by_block"),
            models.Index(fields=["chain_id", "id"], condition=Q(is_due=True), name="due_balance"),
            models.Index(fields=["vault", "id"], condition=~Q(unexplained=0), name="unexplained_balance"),
        ]

    def __str__(self) -> str:
        return f"{self.asset} of {self.address_id}"


class Rate(models.Model):
    """The price of one unit of an asset on one day. Only statements and overviews use it."""

    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="+", db_index=False)
    # The currency's code and the asset's symbol are in upper case.
    currency = models.CharField(max_length=3)
    asset = models.CharField(max_length=16)
    day = models.DateField()
    rate = models.TextField()  # This is a decimal number.

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["organisation", "currency", "day", "asset"], name="one_rate_per_day"
            )
        ]

    def __str__(self) -> str:
        return f"{self.asset} in {self.currency} on {self.day}"
