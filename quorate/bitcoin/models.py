"""Models for Bitcoin. Amounts are in satoshis, scripts are hex, and an outpoint is written TXID:POSITION."""

from functools import cached_property
from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.db.models.functions import Upper
from django.utils import timezone

from chains.addresses import bitcoin_script_address
from chains.bitcoin.transaction import BitcoinTransaction, TxOutput
from chains.bitcoin.transfers import NETWORKS
from foundation.runtime.models import Leased
from foundation.runtime.trigram_index import TrigramIndex
from quorate.deposits.models import BaseDeposit
from quorate.payments.models import OPEN_STATES, BaseAttempt, BaseCounter, BaseTransfer
from tss.models import TssRequest
from vaults.models import Vault


class NetworkCursor(Leased):
    """The progress of a network's scan. Only the worker that leases this row writes blocks and coins."""

    network = models.CharField(max_length=20, primary_key=True)
    look_at = models.DateTimeField(default=timezone.now)
    # These are the newest scanned block and the newest final one. They are -1 until the scan has begun.
    tip_number = models.BigIntegerField(default=-1)
    final_number = models.BigIntegerField(default=-1)
    # The scan has read all blocks that the provider had at this time.
    caught_up_at = models.DateTimeField(null=True, blank=True)
    error = models.CharField(max_length=500, blank=True)
    # The providers' chain lacks a final block.
    is_halted = models.BooleanField(default=False)
    # A provider has denied a final block, and the scan has not caught up since. This needs no operator.
    is_in_doubt = models.BooleanField(default=False, db_default=False)
    # This is when the scan last left final blocks by itself, for a chain with more work.
    left_final_at = models.DateTimeField(null=True, blank=True)
    # This is the provider's estimate at the newest block, in satoshis per 1000 virtual bytes.
    fee_rate = models.BigIntegerField(null=True, blank=True)

    def __str__(self) -> str:
        return self.network

    @property
    def is_stopped(self) -> bool:
        return self.is_halted or self.is_in_doubt


class ScannedBlock(models.Model):
    network = models.CharField(max_length=20)
    number = models.BigIntegerField()
    header = models.CharField(max_length=160)
    # This is null for the headers before the first scan, which a rescan has fetched.
    scanned_at = models.DateTimeField(default=timezone.now, null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["network", "number"], name="btc_one_block_per_number")
        ]

    def __str__(self) -> str:
        return f"{self.network} {self.number}"


class BitcoinAccount(BaseCounter):
    """A vault on one network. Addresses are allocated, and coins are reserved, under the lock of this row."""

    id = models.UUIDField(primary_key=True, editable=False)  # See `accounts.account_id`.
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="bitcoin_accounts")
    network = models.CharField(max_length=20)
    # This is when `next_index` last changed.
    counted_at = models.DateTimeField(default=timezone.now)
    # The records are complete from this block on, which has this time. Until a worker has watched the vault's
    # own addresses, both are null.
    first_block = models.BigIntegerField(null=True, blank=True)
    complete_from = models.DateTimeField(null=True, blank=True)
    # A rescan reads this block next, and ends at the cursor.
    rescan_next = models.BigIntegerField(null=True, blank=True)
    rescan_error = models.CharField(max_length=500, blank=True)
    # A restore needs the rescan from this block on.
    rescan_needed_from = models.BigIntegerField(null=True, blank=True)
    # If the rescan is cancelled, `first_block` and `complete_from` return to these values. They are null if
    # addresses were added that only the rescan covers, or if release 0.6.0 has started the rescan.
    earlier_first_block = models.BigIntegerField(null=True, blank=True)
    earlier_complete_from = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return f"{self.vault_id} on {self.network}"


class BitcoinAddress(models.Model):
    """A watched address. It is allocated if it has an id."""

    account = models.ForeignKey(
        BitcoinAccount, on_delete=models.PROTECT, related_name="addresses", db_index=False
    )
    purpose = models.PositiveSmallIntegerField()  # The first step of the path names the type of script.
    branch = models.PositiveSmallIntegerField()
    index = models.PositiveIntegerField()
    script = models.CharField(max_length=68)
    external_id = models.CharField(max_length=255, blank=True)
    label = models.CharField(max_length=100, blank=True)
    pool = models.CharField(max_length=36, blank=True)  # See `Coin.pool`.
    # This is the newest block that has paid a change address.
    used_in_block = models.BigIntegerField(default=-1)
    created_at = models.DateTimeField(default=timezone.now)

    class Meta:
        verbose_name_plural = "bitcoin addresses"
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["account", "purpose", "branch", "index"], name="btc_one_address_per_path"
            ),
            models.UniqueConstraint(
                fields=["external_id", "account"], condition=~Q(external_id=""), name="btc_one_address_per_id"
            ),
        ]
        indexes: ClassVar = [
            models.Index(fields=["script"], name="btc_address_by_script"),
            models.Index(fields=["pool", "id"], name="btc_address_by_pool"),
            models.Index(Upper("external_id"), name="btc_address_by_id_in_any_case"),
            TrigramIndex(fields=["label"], name="btc_address_by_label"),
            models.Index(
                fields=["account", "-created_at", "-id"],
                condition=~Q(external_id=""),
                name="btc_allocated_address",
            ),
        ]

    def __str__(self) -> str:
        return self.address

    @property
    def address(self) -> str:
        return bitcoin_script_address(bytes.fromhex(self.script), NETWORKS[self.account.network])

    @property
    def path(self) -> tuple[int, ...]:
        return self.purpose, NETWORKS[self.account.network].coin, 0, self.branch, self.index


class MinedTransaction(models.Model):
    """A transaction that pays an account or spends its coins. A reorg deletes it."""

    id = models.UUIDField(primary_key=True, editable=False)
    account = models.ForeignKey(
        BitcoinAccount, on_delete=models.PROTECT, related_name="transactions", db_index=False
    )
    transaction_hash = models.CharField(max_length=64)
    # Nodes need the whole parent of a coin to trust its amount. `size` is the length without witnesses. A
    # stranger's transaction has none here, and is emptied once final blocks have spent its coins.
    raw = models.BinaryField()
    size = models.PositiveIntegerField()
    # This is the sum of the account's coins that it spends. The fee is known if it spends no others.
    spent = models.BigIntegerField()
    fee = models.BigIntegerField(null=True, blank=True)
    block_number = models.BigIntegerField()
    block_hash = models.CharField(max_length=64)
    mined_at = models.DateTimeField()

    class Meta:
        indexes: ClassVar = [
            models.Index(fields=["block_number"], name="btc_transaction_by_block"),
            models.Index(fields=["account", "mined_at"], name="btc_transaction_by_time"),
        ]

    def __str__(self) -> str:
        return self.transaction_hash

    @cached_property
    def transaction(self) -> BitcoinTransaction:
        return BitcoinTransaction.parse(bytes(self.raw))


class Coin(models.Model):
    """A mined output of a watched address. Its deposit, if it has one, has the same id."""

    id = models.UUIDField(primary_key=True, editable=False)
    account = models.ForeignKey(
        BitcoinAccount, on_delete=models.PROTECT, related_name="coins", db_index=False
    )
    address = models.ForeignKey(BitcoinAddress, on_delete=models.PROTECT, related_name="coins")
    parent = models.ForeignKey(MinedTransaction, on_delete=models.CASCADE, related_name="coins")
    position = models.PositiveIntegerField()
    outpoint = models.CharField(max_length=75)
    amount = models.BigIntegerField()
    is_change = models.BooleanField()
    # A pool is a part of the account, such as a wallet of Cobo's API. Change stays in the pool of its inputs.
    pool = models.CharField(max_length=36, blank=True)
    block_number = models.BigIntegerField()
    matures_in_block = models.BigIntegerField()  # Only for a mining reward is this a later block.
    # A rescan has found the coin, and has yet to read the blocks that may have spent it.
    awaits_rescan = models.BooleanField(default=False)
    spent_by = models.ForeignKey(
        MinedTransaction, on_delete=models.SET_NULL, null=True, blank=True, related_name="spent_coins"
    )

    class Meta:
        indexes: ClassVar = [
            models.Index(fields=["outpoint"], name="btc_coin_by_outpoint"),
            models.Index(fields=["account", "amount"], condition=Q(spent_by=None), name="btc_unspent_coin"),
            models.Index(fields=["account"], condition=Q(awaits_rescan=True), name="btc_rescanned_coin"),
        ]

    def __str__(self) -> str:
        return self.outpoint


class BitcoinDayTotals(models.Model):
    """A cache for statements, like `quorate.deposits.models.DayTotals`."""

    account = models.ForeignKey(BitcoinAccount, on_delete=models.PROTECT, related_name="+", db_index=False)
    through = models.DateTimeField()
    sums = models.JSONField()

    class Meta:
        verbose_name_plural = "bitcoin day totals"
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["account", "through"], name="btc_one_total_per_time")
        ]

    def __str__(self) -> str:
        return f"{self.account_id} on {self.through:%Y-%m-%d}"


class PsbtInput(models.Model):
    """A coin in an uploaded PSBT. Transfers leave it alone, because they would replace that payment."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+")
    request = models.ForeignKey(
        TssRequest, on_delete=models.DO_NOTHING, db_constraint=False, db_index=False, related_name="+"
    )
    outpoint = models.CharField(max_length=75)

    def __str__(self) -> str:
        return self.outpoint


class FrozenCoin(models.Model):
    """A coin that must not be spent. It is named by its outpoint, because a reorg deletes the coin's row."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    outpoint = models.CharField(max_length=75)
    reason = models.CharField(max_length=200, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "outpoint"], name="btc_one_freeze_per_coin")
        ]

    def __str__(self) -> str:
        return self.outpoint


class BitcoinDeposit(BaseDeposit):
    """An output that a watched address has received, and that is not change."""

    network = models.CharField(max_length=20)
    address = models.ForeignKey(BitcoinAddress, on_delete=models.PROTECT, related_name="+")
    amount = models.BigIntegerField()
    internal = models.BooleanField()  # The transaction spends coins of the same vault.
    not_creditable_reason = models.CharField(max_length=20, blank=True)
    matures_in_block = models.BigIntegerField()

    class Meta:
        indexes: ClassVar = [
            models.Index(fields=["organisation", "-created_at", "-id"], name="btc_deposit_by_organisation"),
            models.Index(fields=["organisation", "updated_at"], name="btc_deposit_by_update"),
            models.Index(fields=["vault", "-created_at", "-id"], name="btc_deposit_by_vault"),
            models.Index(fields=["vault", "-mined_at", "-id"], name="btc_deposit_by_block_time"),
            models.Index(fields=["transaction_hash"], name="btc_deposit_by_hash"),
            models.Index(fields=["amount"], name="btc_deposit_by_amount"),
            models.Index(fields=["network", "state", "block_number"], name="btc_deposit_by_state"),
        ]


class BitcoinTransfer(BaseTransfer):
    """Payments that are bound to one anchor coin for life, so that they can be made at most once."""

    account = models.ForeignKey(
        BitcoinAccount, on_delete=models.PROTECT, related_name="transfers", db_index=False
    )
    anchor = models.CharField(max_length=75)
    # This lists the script and the amount of each payment. It is empty for a consolidation, and if a restore
    # has left only the transfer's cancellation. `amount` is the sum.
    outputs = models.JSONField()
    amount = models.BigIntegerField()
    max_fee = models.BigIntegerField(null=True, blank=True)
    # If these are set, the transfer spends only the coins of this script, or of this pool.
    source = models.CharField(max_length=68, blank=True)
    pool = models.CharField(max_length=36, blank=True)
    fee_paid = models.BigIntegerField(null=True, blank=True)
    # This is the kind of the order (`wire.signing.bitcoin_request`). A transfer of everything has the amount
    # of its first transaction until one is mined, and `coins_left` spendable coins did not fit into it.
    kind = models.CharField(max_length=20, blank=True, default="", db_default="")
    coins_left = models.IntegerField(default=0, db_default=0)
    # This lists an external id or "" for each payment, and is empty if no payment has its own id.
    output_ids = models.JSONField(default=list, db_default=[], blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["vault", "external_id"], condition=~Q(external_id=""), name="btc_one_transfer_per_id"
            )
        ]
        indexes: ClassVar = [
            models.Index(fields=["organisation", "-created_at", "-id"], name="btc_transfer_by_organisation"),
            models.Index(fields=["vault", "-created_at", "-id"], name="btc_transfer_by_vault"),
            models.Index(fields=["account"], condition=Q(state__in=OPEN_STATES), name="btc_open_transfer"),
            models.Index(fields=["external_id"], name="btc_transfer_by_external_id"),
            models.Index(fields=["included_hash"], name="btc_transfer_by_included_hash"),
        ]

    @property
    def conflict_key(self) -> tuple[str, str]:
        return "anchor", self.anchor

    @property
    def external_ids(self) -> list[str]:
        return [each for each in (self.external_id, *self.output_ids) if each]

    @property
    def payments(self) -> tuple[TxOutput, ...]:
        return tuple(TxOutput(amount, bytes.fromhex(script)) for script, amount in self.outputs)

    @property
    def ordered_payments(self) -> tuple[TxOutput, ...]:
        """Return the payments as the order names them, which is without an amount if it has a kind."""
        return tuple(TxOutput(0 if self.kind else each.amount, each.script) for each in self.payments)

    @property
    def has_terms(self) -> bool:
        """Return whether the order is known, and not only its cancellation."""
        return bool(self.outputs or self.kind)


class OutputId(models.Model):
    """The claim of a transfer on the external id of one of its outputs. It lasts whatever the outcome."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    external_id = models.CharField(max_length=255)
    transfer = models.ForeignKey(BitcoinTransfer, on_delete=models.PROTECT, related_name="+", db_index=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["external_id", "vault"], name="btc_one_output_per_id")
        ]

    def __str__(self) -> str:
        return self.external_id


class BitcoinAttempt(BaseAttempt):
    """One transaction that spends a transfer's anchor. Its hash is known before it is signed."""

    position = 0  # A request has one PSBT.

    transfer = models.ForeignKey(BitcoinTransfer, on_delete=models.PROTECT, related_name="attempts")
    request = models.ForeignKey(TssRequest, on_delete=models.PROTECT, related_name="bitcoin_attempts")
    # These outpoints are reserved while the transfer is open. `change` lists scripts and amounts.
    inputs = models.JSONField()
    change = models.JSONField()
    fee = models.BigIntegerField()
    virtual_size = models.PositiveIntegerField()

    class Meta:
        ordering = ("id",)

    def __str__(self) -> str:
        return self.transaction_hash

    @property
    def fee_rate(self) -> int:
        """Return the fee in satoshis per 1000 virtual bytes."""
        return self.fee * 1000 // self.virtual_size
