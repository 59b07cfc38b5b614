"""Models for RPC keys and the requests that were made with them."""

import uuid
from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from quorate.payments.models import Transfer
from tss.models import TssRequest
from vaults.models import Group, Member, Vault


class RpcKey(models.Model):
    """A credential that may request signatures from one vault, and can do nothing else.

    `secret_hash` is the SHA-256 of a secret that the coordinator generated, in hex. Anybody who sees the
    secret can reuse it, unlike a request signature, which is why this is not an API key. The key does not
    work while the account of its `owner` is disabled. Keys from before 0.3.0 have no owner.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="rpc_keys")
    name = models.CharField(max_length=30)
    secret_hash = models.CharField(max_length=64)
    owner = models.ForeignKey(
        Member, null=True, blank=True, on_delete=models.PROTECT, related_name="rpc_keys"
    )
    # This is the group that signs the key's requests. If it is null, the vault's oldest Signing group does.
    signing_group = models.ForeignKey(
        Group, null=True, blank=True, on_delete=models.PROTECT, related_name="+"
    )
    expires_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)
    revoked_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return self.name


class Asked(models.Model):
    """The record by which a repeated RPC request finds the Sign request or the transfer of the first.

    * `call_hash` is equal for identical RPC requests. From `closed_at` on, such a request counts as new.
    * `transfer`, `chain_id` and `sender` are set for eth_sendTransaction.
    * `later_request_failed` means that the account's newest payment failed before it had a transfer.
    * `waiting_until` is set while a client waits for the response.
    * `hash_returned_at` and `transaction_hash` are set when a client has received the hash, `receipt_read_at`
      when it has read the receipt, and `error` when it was told that nothing was paid.
    """

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+")
    request = models.OneToOneField(TssRequest, on_delete=models.PROTECT, related_name="asked_by_rpc")
    transfer = models.OneToOneField(
        Transfer, null=True, blank=True, on_delete=models.PROTECT, related_name="rpc_request"
    )
    call_hash = models.CharField(max_length=64)
    has_idempotency_key = models.BooleanField(default=False, db_default=False)
    later_request_failed = models.BooleanField(default=False, db_default=False)
    waiting_until = models.DateTimeField(null=True, blank=True)
    hash_returned_at = models.DateTimeField(null=True, blank=True)
    receipt_read_at = models.DateTimeField(null=True, blank=True)
    chain_id = models.BigIntegerField(default=0)
    sender = models.CharField(max_length=42, blank=True)
    transaction_hash = models.CharField(max_length=66, blank=True, db_index=True)
    error = models.TextField(blank=True)
    created_at = models.DateTimeField(default=timezone.now)
    closed_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        verbose_name = "JSON-RPC request"
        verbose_name_plural = "JSON-RPC requests"
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["vault", "call_hash"], condition=Q(closed_at=None), name="rpc_equal_calls_join"
            ),
        ]

    def __str__(self) -> str:
        return self.transaction_hash or self.call_hash
