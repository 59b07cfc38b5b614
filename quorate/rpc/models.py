"""Models for RPC keys and the requests that were made with them.

Only `quorate.rpc.rpc_keys`, `quorate.rpc.submissions` and `quorate.rpc.broadcast` change them.
"""

import uuid
from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from tss.models import TssRequest
from vaults.models import Member, Vault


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
    expires_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)
    revoked_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return self.name


class Asked(models.Model):
    """The record of an RPC request and its Sign request. Identical RPC requests share one record.

    * `call_hash` is equal for identical RPC requests.
    * `chain_id` and `sender` are set for a payment that the coordinator broadcasts, and are 0 and ""
      otherwise.
    * `transaction_hash` (0x...) is set once the signed payment has been submitted to the RPC provider.
    * `sent_at` is when the provider accepted the payment, and `error` is why it refused.
    * `look_at` is when to poll for the receipt next.
    * `waits` means that the payment has reserved the sender's next nonce and has not been broadcast yet.
    * `closed_at` is the time from which an identical RPC request counts as a new request.
    """

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="+")
    request = models.OneToOneField(TssRequest, on_delete=models.PROTECT, related_name="asked_by_rpc")
    call_hash = models.CharField(max_length=64)
    chain_id = models.BigIntegerField(default=0)
    sender = models.CharField(max_length=42, blank=True)
    transaction_hash = models.CharField(max_length=66, blank=True, db_index=True)
    error = models.TextField(blank=True)
    waits = models.BooleanField(default=False)
    created_at = models.DateTimeField(default=timezone.now)
    sent_at = models.DateTimeField(null=True, blank=True)
    look_at = models.DateTimeField(null=True, blank=True, db_index=True)
    mined_at = models.DateTimeField(null=True, blank=True)
    closed_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        verbose_name = "call by JSON-RPC"
        verbose_name_plural = "calls by JSON-RPC"
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["vault", "call_hash"], condition=Q(closed_at=None), name="rpc_equal_calls_join"
            ),
            models.UniqueConstraint(
                fields=["vault", "chain_id", "sender"],
                condition=Q(waits=True),
                name="rpc_one_nonce_at_a_time",
            ),
        ]

    def __str__(self) -> str:
        return self.transaction_hash or self.call_hash
