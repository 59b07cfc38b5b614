"""Models for wallets, the list of their transactions, the clients' orders, and the callback."""

import uuid
from datetime import datetime
from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from foundation.runtime.models import Leased
from quorate.bitcoin.models import BitcoinAddress, BitcoinDeposit, BitcoinTransfer
from quorate.deposits.models import Deposit
from quorate.payments.models import Transfer, WatchedAddress
from tss.models import TssRequest
from vaults.models import ApiKey, Organisation, Vault


class Wallet(models.Model):
    """A named set of a vault's addresses. Its Bitcoin addresses and coins have its id as their `pool`."""

    id = models.UUIDField(primary_key=True, editable=False)  # See `cobo_ids.derive_wallet_id`.
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+")
    name = models.CharField(max_length=100)
    created_at = models.DateTimeField(default=timezone.now)

    def __str__(self) -> str:
        return self.name

    @property
    def bitcoin_addresses(self) -> models.QuerySet[BitcoinAddress]:
        return BitcoinAddress.objects.filter(pool=str(self.pk)).select_related("account")


class WalletAddress(models.Model):
    """An address in its only wallet. It was created for `chain_id`, and works on every EVM chain."""

    wallet = models.ForeignKey(Wallet, on_delete=models.PROTECT, related_name="addresses", db_index=False)
    watched = models.OneToOneField(WatchedAddress, on_delete=models.PROTECT, related_name="+")
    chain_id = models.BigIntegerField()

    class Meta:
        indexes: ClassVar = [models.Index(fields=["wallet", "id"], name="cobo_address_by_wallet")]

    def __str__(self) -> str:
        return str(self.watched)


def now_in_milliseconds() -> datetime:
    """Return a time that the API can show exactly, so that its inclusive time filters miss nothing."""
    now = timezone.now()
    return now.replace(microsecond=now.microsecond // 1000 * 1000)


class Entry(models.Model):
    """One of Cobo's transactions: the place of a deposit, a transfer or a message in their common list.

    It has the id of its deposit or transfer. A drop is a second entry for the transfer that it cancels.
    """

    id = models.UUIDField(primary_key=True, editable=False)
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="+", db_index=False)
    wallet = models.ForeignKey(Wallet, on_delete=models.PROTECT, related_name="+", db_index=False)
    # At most one of these is set, and none before the callback has approved.
    deposit = models.OneToOneField(Deposit, on_delete=models.PROTECT, null=True, related_name="+")
    transfer = models.ForeignKey(Transfer, on_delete=models.PROTECT, null=True, related_name="+")
    request = models.OneToOneField(TssRequest, on_delete=models.PROTECT, null=True, related_name="+")

    bitcoin_deposit = models.ForeignKey(
        BitcoinDeposit, on_delete=models.PROTECT, null=True, related_name="+", db_index=False
    )
    bitcoin_transfer = models.ForeignKey(
        BitcoinTransfer, on_delete=models.PROTECT, null=True, related_name="+", db_index=False
    )
    # These are in Cobo's format, and are fields of `responses.CoboTransaction`, as is all of `details`.
    type = models.CharField(max_length=16)
    chain_id = models.CharField(max_length=32)
    token_id = models.CharField(max_length=64, blank=True)
    details = models.JSONField(default=dict)
    # These record what was last published (`quorate.cobo.statuses`), so that lists can filter by it.
    status = models.CharField(max_length=24, blank=True)
    sub_status = models.CharField(max_length=32, blank=True)
    reason = models.TextField(blank=True)
    # The organisation had an `OptIn` when the entry was first published.
    has_cobo_values = models.BooleanField(default=False, db_default=False)
    version = models.PositiveIntegerField(default=0)
    created_at = models.DateTimeField(default=now_in_milliseconds)
    updated_at = models.DateTimeField(default=timezone.now)

    class Meta:
        indexes: ClassVar = [
            models.Index(fields=["organisation", "created_at", "id"], name="cobo_entry_by_organisation"),
            models.Index(fields=["organisation", "status", "created_at", "id"], name="cobo_entry_by_status"),
            models.Index(fields=["wallet", "created_at", "id"], name="cobo_entry_by_wallet"),
        ]

    def __str__(self) -> str:
        return str(self.id)

    @property
    def is_drop(self) -> bool:
        return (self.transfer_id or self.bitcoin_transfer_id) not in (None, self.pk)

    @property
    def any_transfer(self) -> Transfer | BitcoinTransfer | None:
        return self.transfer or self.bitcoin_transfer

    @property
    def any_deposit(self) -> Deposit | BitcoinDeposit | None:
        return self.deposit or self.bitcoin_deposit


def drop_id(transfer_id: uuid.UUID) -> uuid.UUID:
    return uuid.uuid5(transfer_id, "drop")


class Order(Leased):
    """The use of a `request_id`: a client's order to create an entry, or to speed it up."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="+", db_index=False)
    request_id = models.CharField(max_length=255)
    terms_hash = models.CharField(max_length=64)
    entry = models.ForeignKey(Entry, on_delete=models.PROTECT, related_name="+")
    api_key = models.ForeignKey(ApiKey, on_delete=models.PROTECT, related_name="+", db_index=False)
    # With a callback, a worker carries out the signed HTTP request after the status has become `Approved`.
    signed_call = models.JSONField(null=True, blank=True)
    callback_url = models.TextField(blank=True)
    callback_status = models.CharField(max_length=8, blank=True)
    # This is `guard.database_identity()` when the order began to wait for its callback, or else
    # `restore.HELD`.
    database_identity = models.CharField(max_length=100, blank=True)
    # A worker continues the order at this time. It is null if there is nothing left to do.
    look_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now)
    updated_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["organisation", "request_id"], name="one_order_per_request_id")
        ]
        indexes: ClassVar = [
            models.Index(fields=["look_at"], condition=Q(look_at__isnull=False), name="due_cobo_order"),
            models.Index(fields=["organisation", "created_at", "id"], name="cobo_order_by_organisation"),
        ]

    def __str__(self) -> str:
        return self.request_id


class Callback(models.Model):
    """The URL that must approve each of an organisation's orders for a new transaction."""

    organisation = models.OneToOneField(
        Organisation, on_delete=models.PROTECT, primary_key=True, related_name="+"
    )
    url = models.TextField()  # This is "" if a restore has lost the current URL.

    def __str__(self) -> str:
        return str(self.pk)


class OptIn(models.Model):
    """An organisation's choice of Cobo's documented statuses and error codes over those of release 0.5.0."""

    organisation = models.OneToOneField(
        Organisation, on_delete=models.PROTECT, primary_key=True, related_name="+"
    )

    def __str__(self) -> str:
        return str(self.pk)
