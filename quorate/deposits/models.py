"""Models for deposits, the ledger of watched addresses, and the positions of the scans."""

from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from chains.evm_networks import evm_chain
from foundation.runtime.models import Leased
from quorate.payments.models import Uint256Field, WatchedAddress
from vaults.models import Organisation, Vault


class ChainCursor(Leased):
    """How far a chain is scanned. Only the holder of its lease writes the chain's deposits and ledger."""

    chain_id = models.BigIntegerField(primary_key=True)
    look_at = models.DateTimeField()
    # The first scan begins shortly before this time.
    starts_at = models.DateTimeField()
    # This is the last final block that was scanned. The hash is "" before the first block.
    final_number = models.BigIntegerField(null=True, blank=True)
    final_hash = models.CharField(max_length=66, blank=True)
    # This lists the number and the hash of some later blocks that were scanned, the newest last.
    recent = models.JSONField(default=list)
    # These are the provider's newest block, and that block's time in the last pass that had no error.
    head_number = models.BigIntegerField(default=0)
    caught_up_at = models.DateTimeField(null=True, blank=True)
    # These count the consecutive passes that failed, and those that got no trace of the next final block.
    failures = models.PositiveIntegerField(default=0)
    trace_failures = models.PositiveIntegerField(default=0)
    error = models.CharField(max_length=500, blank=True)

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
    # The comparison continues at this time with this address index. It covers `tokens`, of which it could
    # not read `unread_tokens`. It last reached the vault's last address at `checked_at`.
    check_at = models.DateTimeField(default=timezone.now)
    check_index = models.BigIntegerField(default=0)
    tokens = models.JSONField(default=list)
    unread_tokens = models.JSONField(default=list)
    checked_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "chain_id"], name="one_scan_per_vault_and_chain")
        ]
        indexes: ClassVar = [
            models.Index(fields=["chain_id", "check_at"], name="due_balance_check"),
            models.Index(fields=["rescan_at"], condition=Q(rescan_at__isnull=False), name="due_rescan"),
        ]

    def __str__(self) -> str:
        return f"{self.vault_id} on chain {self.chain_id}"


class DepositState(models.TextChoices):
    """The state of a deposit. A reorged deposit may be mined again. A confirmed deposit never changes."""

    MINED = "Mined"
    CONFIRMED = "Confirmed"
    REORGED = "Reorged"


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


class Deposit(AssetAtAddress):
    """An amount that a watched address has received, in base units."""

    id = models.UUIDField(primary_key=True, editable=False)  # See `matching.deposit_id`.
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="+", db_index=False)
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+", db_index=False)
    transaction_hash = models.CharField(max_length=66)
    position = models.PositiveIntegerField()
    sender = models.CharField(max_length=42)
    amount = Uint256Field()
    # The sender is an address of the same vault, or only looks like the known address `resembles`.
    internal = models.BooleanField()
    resembles = models.CharField(max_length=42, blank=True)

    state = models.CharField(max_length=10, choices=DepositState.choices)
    version = models.PositiveIntegerField(default=0)
    # A reorged deposit keeps the block that it was last in.
    block_number = models.BigIntegerField()
    block_hash = models.CharField(max_length=66)
    mined_at = models.DateTimeField()
    created_at = models.DateTimeField(default=timezone.now)
    updated_at = models.DateTimeField(default=timezone.now)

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
                fields=["chain_id", "block_number"], condition=Q(state="Mined"), name="open_deposit"
            ),
        ]

    def __str__(self) -> str:
        return str(self.id)


class Outflow(AssetAtAddress):
    """All that has left an address in one block, with the fees, whoever sent the transactions."""

    amount = Uint256Field()
    block_number = models.BigIntegerField()
    block_hash = models.CharField(max_length=66)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["chain_id", "block_number", "address", "token"], name="one_outflow_per_block"
            )
        ]

    def __str__(self) -> str:
        return f"{self.address_id} in block {self.block_number}"


class AddressBalance(AssetAtAddress):
    """The deposits less the outflows, plus the difference `unexplained` that was last found on the chain."""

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
            models.Index(fields=["chain_id", "block_number"], name="balance_by_block"),
            models.Index(fields=["chain_id", "id"], condition=Q(is_due=True), name="due_balance"),
            models.Index(fields=["vault", "id"], condition=~Q(unexplained=0), name="unexplained_balance"),
        ]

    def __str__(self) -> str:
        return f"{self.asset} of {self.address_id}"
