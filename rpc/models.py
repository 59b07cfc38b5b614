"""Keys of tools, and what was asked for with them. Changed by rpc.keys, rpc.asking and
rpc.sending only."""

import uuid
from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from tss.models import TssRequest
from vaults.models import Member, Vault


class RpcKey(models.Model):
    """May ask one vault for signatures, and do nothing else.

    secret_hash: SHA-256 of a secret that was made here, hex. Unlike the signature of an API key it could be
    sent again by whoever reads it, so it is no API key. owner: the key stops working while this member's
    account is disabled; keys from before 0.3.0 have none.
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
    """Something that a tool asked for, which equal calls join.

    call_hash: of what makes two calls equal; chain_id, sender: of a payment, else 0 and ""; transaction_hash:
    once it is signed, 0x...; sent_at: since when a node of Ethereum has it; error: why none takes it;
    look_at: when to ask for its receipt again; waits: whether its nonce may still be nobody's; closed_at:
    since when an equal call is another one.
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
