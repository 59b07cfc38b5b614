"""Models for embedded wallets: environments, their users, wallets, share sets, ceremonies and backups.

The coordinator only stores and relays data, and holds no usable share. Only `quorate.waas.services` changes
these models.
"""

import uuid
from typing import ClassVar

from django.db import models
from django.db.models import F, Q
from django.utils import timezone

from chains.wallet_chains import WalletChain, get_wallet_chain
from vaults.models import Node, Organisation
from wire.wallets.room import MAX_PARTY_ID
from wire.wallets.user_token import ALGORITHMS, MAX_ID
from wire.wallets.wallet_order import WalletOperation
from wire.wallets.wallet_state import Operation

_OPERATIONS = dict.fromkeys((*WalletOperation, *Operation))


class Environment(models.Model):
    """One application and its wallet users.

    `signer` is the node that holds the server's shares, with its own store and rules. `custodial` allows
    backups that the user has not encrypted with a password (R32). `second_store` is the status that the
    signer has last reported for its second store, or "" if it has never reported one.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="environments")
    name = models.CharField(max_length=100)
    signer = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="environments")
    custodial = models.BooleanField(default=False)
    second_store = models.CharField(max_length=8, blank=True, default="", db_default="")
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    def __str__(self) -> str:
        return self.name


class IssuerKey(models.Model):
    """A public key that may sign an environment's user tokens. The wallet signer has its own list (R32)."""

    environment = models.ForeignKey(Environment, on_delete=models.CASCADE, related_name="issuer_keys")
    issuer = models.CharField(max_length=MAX_ID)
    algorithm = models.CharField(max_length=8, choices=[(name, name) for name in ALGORITHMS])
    public_key = models.TextField()  # PEM
    audience = models.CharField(max_length=MAX_ID, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    def __str__(self) -> str:
        return f"{self.issuer} ({self.algorithm})"


class WalletUser(models.Model):
    """An end user, identified by the subject of the issuer's tokens. It is created with the first wallet."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    environment = models.ForeignKey(Environment, on_delete=models.PROTECT, related_name="users")
    subject = models.CharField(max_length=MAX_ID)
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["environment", "subject"], name="one_user_per_subject")
        ]

    def __str__(self) -> str:
        return self.subject


class CopyStatus(models.TextChoices):
    """What is known of the wallet signer's copy of a wallet's backup files."""

    PENDING = "pending"
    COPIED = "copied"
    NOT_STORED = "not_stored"
    UNREADABLE = "unreadable"
    TOO_LARGE = "too_large"


class Wallet(models.Model):
    """A user's key for one chain.

    `imported` means that the user had the key before. `root_key` is the extended public key, and is "" until
    the first ceremony has succeeded. `exported_at` is the time from which somebody may know the whole key
    (R19). `issuer` is the issuer of the owner's tokens. It is "" for a wallet from before 0.6.0, which
    belongs to its subject at every issuer of the environment.

    `state` is a copy of the wallet signer's signed state, with its `counter`. A wallet that has one follows
    rules 2, and needs no `ShareSet` rows. `revision` is the last reported revision of the signer's record.

    `copy_status` is the result of the last check of the signer's copy of the backup files. It holds for the
    revision `copy_revision`, and for the `SECRET_KEY` that `copy_key` identifies.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    user = models.ForeignKey(WalletUser, on_delete=models.PROTECT, related_name="wallets")
    issuer = models.CharField(max_length=MAX_ID, blank=True, default="", db_default="")
    chain = models.CharField(max_length=16)
    address_type = models.CharField(max_length=32, blank=True)
    root_key = models.CharField(max_length=120, blank=True)
    address = models.CharField(max_length=100, blank=True, db_index=True)
    imported = models.BooleanField(default=False)
    state = models.TextField(blank=True, default="", db_default="")
    counter = models.BigIntegerField(default=0, db_default=0)
    revision = models.BigIntegerField(default=0, db_default=0)
    copy_status = models.CharField(
        max_length=12, choices=CopyStatus.choices, default=CopyStatus.PENDING, db_default=CopyStatus.PENDING
    )
    copy_revision = models.BigIntegerField(default=0, db_default=0)
    copy_key = models.CharField(max_length=16, blank=True, default="", db_default="")
    copy_checked_at = models.DateTimeField(null=True, blank=True)
    denies_delegated_access = models.BooleanField(default=False)
    exported_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    def on_chain(self, address_type: str = "") -> WalletChain:
        """Return the rules by which the wallet's chain uses the key. Raises `ChainError`."""
        return get_wallet_chain(self.chain, address_type or self.address_type, imported=self.imported)

    def __str__(self) -> str:
        return self.address or str(self.id)


class ShareSetType(models.TextChoices):
    """Dynamic's types of share sets. Only the backup set of rules 2 is not a `ROOT_USER` set."""

    ROOT_USER = "rootUser"
    SERVER = "server"
    DELEGATED = "delegated"
    BUSINESS_ACCOUNT_USER = "businessAccountUser"
    OFFLINE_RECOVERY = "offlineRecovery"


class ShareSetState(models.TextChoices):
    """The states of a wallet's share set.

    A pending set is being created, or is complete but not yet active. An abandoned set was cancelled, failed,
    or stayed pending for too long. A listed set is under rules 2, and has a row only for the sake of its
    `Backup` rows: the signed state says whether it is still live.
    """

    PENDING = "pending"
    ACTIVE = "active"
    SUPERSEDED = "superseded"
    ABANDONED = "abandoned"
    LISTED = "listed"


class ShareSet(models.Model):
    """One generation of a wallet's key shares, split between the user's devices and the wallet signer.

    `client_shares` and `server_shares` count the shares on each side. `certificate` is signed by all parties,
    and is empty until they have finished. `until` is when a pending set is abandoned. `activation_token` is
    the user's token that activated the set, and is stored until the wallet signer has seen it. A set
    `is_refilled` if the signer's report has activated it, after a restore of the database. An active set has
    `until` while the signer has not confirmed it: from that time, the activation needs a new token.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    wallet = models.ForeignKey(Wallet, on_delete=models.PROTECT, related_name="share_sets")
    type = models.CharField(max_length=24, choices=ShareSetType.choices, default=ShareSetType.ROOT_USER)
    state = models.CharField(max_length=12, choices=ShareSetState.choices, default=ShareSetState.PENDING)
    threshold = models.PositiveSmallIntegerField()
    client_shares = models.PositiveSmallIntegerField()
    server_shares = models.PositiveSmallIntegerField()
    client_ids = models.JSONField(default=list)
    server_ids = models.JSONField(default=list)
    certificate_hash = models.CharField(max_length=64, blank=True)
    certificate = models.BinaryField(default=bytes)
    is_refilled = models.BooleanField(default=False, db_default=False)
    activation_token = models.TextField(blank=True)
    until = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)
    activated_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["wallet", "type"], condition=Q(state="active"), name="one_active_wallet_set"
            ),
            # A wallet has only one change of its shares at a time (R24).
            models.UniqueConstraint(
                fields=["wallet"], condition=Q(state="pending"), name="one_pending_wallet_set"
            ),
            # The server's shares alone must never reach the threshold (R1, R32).
            models.CheckConstraint(
                condition=Q(
                    server_shares__lt=F("threshold"), threshold__lte=F("client_shares") + F("server_shares")
                ),
                name="wallet_server_below_threshold",
            ),
            models.CheckConstraint(
                condition=~Q(state="active") | ~Q(certificate_hash=""), name="active_wallet_set_is_certified"
            ),
        ]
        indexes: ClassVar = [
            models.Index(fields=["until"], condition=Q(state="pending"), name="pending_wallet_set_until"),
            # Every sync request of a wallet signer looks for the activations that it has not seen.
            models.Index(
                fields=["activated_at"], condition=~Q(activation_token=""), name="unseen_wallet_activation"
            ),
        ]

    @property
    def size(self) -> int:
        """Return the total number of shares."""
        return self.client_shares + self.server_shares

    def __str__(self) -> str:
        return f"{self.id} ({self.state})"


class CeremonyState(models.TextChoices):
    """The states of a wallet ceremony.

    It is waiting until the wallet signer has joined the room, and then open until the parties have finished.
    """

    WAITING = "waiting"
    OPEN = "open"
    SUCCEEDED = "succeeded"
    FAILED = "failed"


class Ceremony(models.Model):
    """One wallet operation, which runs in a relay room.

    * `share_set` is the set that takes part, and `new_set` is the set that is created.
    * `order` is the document that binds the ceremony (`wire.wallets.wallet_order`), and `message` is the text
      to sign. Under rules 2, `order` is the opening, `hello` is the signer's answer, and both sets are null.
    * `token` is the user's token, which is stored for the wallet signer to verify until the ceremony ends.
    * `new_server_ids` are the wallet signer's parties that had no share before.
    * `expects_files` means that the device has said that it stores its backup files here.
    * `once` is the hash of the client's idempotency key.
    * `failed_party` is the id of the party that is to blame for a failure, or "" if there is none.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    wallet = models.ForeignKey(Wallet, on_delete=models.PROTECT, related_name="ceremonies")
    signer = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    operation = models.CharField(max_length=8, choices=[(kind.value, kind.value) for kind in _OPERATIONS])
    share_set = models.ForeignKey(
        ShareSet, null=True, blank=True, on_delete=models.PROTECT, related_name="ceremonies"
    )
    new_set = models.OneToOneField(
        ShareSet, null=True, blank=True, on_delete=models.PROTECT, related_name="made_by"
    )
    room_id = models.UUIDField(unique=True)
    order = models.TextField()
    hello = models.TextField(blank=True, default="", db_default="")
    expects_files = models.BooleanField(default=False, db_default=False)
    message = models.TextField(blank=True)
    token = models.TextField(blank=True)
    once = models.CharField(max_length=64, null=True, blank=True, unique=True)
    state = models.CharField(max_length=12, choices=CeremonyState.choices, default=CeremonyState.WAITING)
    server_ids = models.JSONField(default=list)
    new_server_ids = models.JSONField(default=list)
    code = models.CharField(max_length=64, blank=True)
    detail = models.CharField(max_length=500, blank=True)
    failed_party = models.CharField(max_length=MAX_PARTY_ID, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)
    expires_at = models.DateTimeField()
    ended_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        verbose_name_plural = "ceremonies"
        indexes: ClassVar = [
            models.Index(
                fields=["signer", "created_at"],
                condition=Q(state__in=["waiting", "open"]),
                name="running_wallet_ceremony",
            ),
            models.Index(
                fields=["expires_at"],
                condition=Q(state__in=["waiting", "open"]),
                name="wallet_ceremony_until",
            ),
            # These ceremonies are deleted after their retention period.
            models.Index(
                fields=["ended_at"],
                condition=Q(ended_at__isnull=False, new_set__isnull=True),
                name="ended_wallet_ceremony",
            ),
        ]

    @property
    def room_size(self) -> int:
        """Return the number of parties: all holders of a new share set, or else the threshold."""
        if self.new_set is not None:
            return self.new_set.size
        return self.share_set.threshold if self.share_set else 2

    def __str__(self) -> str:
        return f"{self.operation} {self.id} ({self.state})"


class StoredShare(models.Model):
    """A client's key share, encrypted by the client. The coordinator does not decrypt it."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    wallet = models.ForeignKey(Wallet, on_delete=models.PROTECT, related_name="stored_shares")
    content = models.TextField()
    password_encrypted = models.BooleanField()
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    def __str__(self) -> str:
        return str(self.id)


class Backup(models.Model):
    """The client's record of where a key share is backed up.

    `external_id` is the id of a `StoredShare`, or the share's id at the external location.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    share_set = models.ForeignKey(ShareSet, on_delete=models.PROTECT, related_name="backups")
    location = models.CharField(max_length=32)
    external_id = models.CharField(max_length=200)
    party_id = models.CharField(max_length=MAX_PARTY_ID, blank=True)
    password_encrypted = models.BooleanField()
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["share_set", "location", "external_id"], name="one_row_per_backup"
            )
        ]

    def __str__(self) -> str:
        return f"{self.location} {self.external_id}"
