"""Models for organisations, members, API keys, signer nodes, vaults and key share holder groups.

Only `vaults.services` changes them. Enum values are those of Cobo's API wherever it defines them.
"""

import uuid
from datetime import timedelta
from typing import ClassVar

from django.conf import settings
from django.db import models
from django.db.models import F, Q
from django.utils import timezone

from foundation.runtime.models import VaultLimited

REMINDER_FIELDS = ("remind_after_hours", "remind_every_hours", "escalate_after_hours")
# No request is open for longer.
MAX_REMINDER_HOURS = 7 * 24


class Organisation(models.Model):
    """A tenant. No data of one organisation is visible to another."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=100)
    # This says whether the service signer may hold shares of this organisation's keys.
    service_signer_enabled = models.BooleanField(default=True)
    time_zone = models.CharField(max_length=64, default="UTC", db_default="UTC")  # only for web pages
    # These say when holders are first reminded of a waiting request, how often again, and when the
    # administrators are told. 0 means never.
    remind_after_hours = models.PositiveSmallIntegerField(default=4, db_default=4)
    remind_every_hours = models.PositiveSmallIntegerField(default=24, db_default=24)
    escalate_after_hours = models.PositiveSmallIntegerField(default=24, db_default=24)
    # The first organisation's key is the coordinator's response key itself (`vaults.signing_keys`).
    has_coordinator_key = models.BooleanField(default=False, db_default=False, editable=False)
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    def __str__(self) -> str:
        return self.name


class Role(models.TextChoices):
    ADMIN = "admin", "Administrator"
    OPERATOR = "operator", "Operator"
    APPROVER = "approver", "Approver"
    AUDITOR = "auditor", "Auditor"


class Member(VaultLimited):
    """A user's membership and role in an organisation."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="members")
    user = models.ForeignKey(settings.AUTH_USER_MODEL, on_delete=models.PROTECT, related_name="memberships")
    role = models.CharField(max_length=16, choices=Role.choices)
    name = models.CharField(max_length=100)
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["organisation", "user"], name="member_once_per_organisation"),
        ]

    def __str__(self) -> str:
        return self.name


class KeyCurve(models.TextChoices):
    ED25519 = "ED25519"
    SECP256K1 = "SECP256K1"


class ApiKey(VaultLimited):
    """A public key that may sign API requests. It belongs to `member`, or else to a service account."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="api_keys")
    member = models.ForeignKey(
        Member, null=True, blank=True, on_delete=models.PROTECT, related_name="api_keys"
    )
    name = models.CharField(max_length=30)
    curve = models.CharField(max_length=9, choices=KeyCurve.choices)
    public_key = models.CharField(
        max_length=66, unique=True
    )  # lower-case hex: 64 digits for Ed25519, 66 for SECP256K1
    scopes = models.JSONField(default=list)
    valid_ips = models.JSONField(default=list)  # IP addresses and CIDR ranges; an empty list allows all
    expires_at = models.DateTimeField(null=True, blank=True)
    revoked_at = models.DateTimeField(null=True, blank=True)
    # This is the public key, in hex, with which the client verifies responses during a key rotation. If it is
    # empty, the client uses the current key.
    response_key = models.CharField(max_length=64, blank=True, default="")
    # This says whether the client verifies with its organisation's key, instead of the coordinator's.
    uses_organisation_key = models.BooleanField(default=False, db_default=False)
    created_at = models.DateTimeField(default=timezone.now, editable=False)
    updated_at = models.DateTimeField(default=timezone.now)

    def __str__(self) -> str:
        return self.name


class ReadToken(VaultLimited):
    """A Bearer token that reads part of the API with a member's current rights. Only its hash is stored."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    member = models.ForeignKey(Member, on_delete=models.PROTECT, related_name="read_tokens")
    name = models.CharField(max_length=30)
    secret_hash = models.CharField(max_length=64, unique=True)
    vault_ids = models.JSONField(default=list)  # This column is older than `VaultLimited`.
    expires_at = models.DateTimeField()
    revoked_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    def __str__(self) -> str:
        return self.name

    @property
    def days(self) -> int:
        return round((self.expires_at - self.created_at) / timedelta(days=1))

    @property
    def is_expired(self) -> bool:
        return self.expires_at <= timezone.now()


class AccessChange(models.Model):
    """An entry of the record of withdrawn access that this database reflects (`vaults.revocations`)."""

    entry = models.CharField(max_length=200, unique=True)
    time = models.BigIntegerField(db_index=True)  # Unix microseconds

    def __str__(self) -> str:
        return self.entry


class SignedRequest(models.Model):
    """An executed API request and its stored response, which a replay of the request gets again.

    `once_key` is the hash of the signature or of the Idempotency-Key. For an Idempotency-Key, `fingerprint`
    is a hash of the request, so that the key cannot be reused for a different request.

    A request with an Idempotency-Key has two rows. The row that is kept longer holds the response's `body`,
    and the other row refers to it with `body_in`.
    """

    api_key = models.ForeignKey(ApiKey, on_delete=models.CASCADE, related_name="+", db_index=False)
    once_key = models.CharField(max_length=64)
    fingerprint = models.CharField(max_length=64, blank=True)
    status = models.PositiveSmallIntegerField()
    body = models.BinaryField()
    # The referring row expires first, so deleting a row needs no check and no index.
    body_in = models.ForeignKey(
        "self",
        null=True,
        blank=True,
        on_delete=models.DO_NOTHING,
        related_name="+",
        db_constraint=False,
        db_index=False,
    )
    created_at = models.DateTimeField(default=timezone.now)
    keep_until = models.DateTimeField(db_index=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["api_key", "once_key"], name="signed_request_once"),
        ]

    def __str__(self) -> str:
        return self.once_key


class NodeKind(models.TextChoices):
    API = "API", "Holder's own node"
    SERVICE = "Cobo", "Hosted by the service"


class Node(models.Model):
    """A signer node, with the public identity from its holder card (R4, R7)."""

    tss_node_id = models.CharField(primary_key=True, max_length=64)
    # This is null for the service signer, which every organisation that enables it may use.
    organisation = models.ForeignKey(
        Organisation, null=True, blank=True, on_delete=models.PROTECT, related_name="nodes"
    )
    owner = models.ForeignKey(Member, null=True, blank=True, on_delete=models.PROTECT, related_name="nodes")
    kind = models.CharField(max_length=8, choices=NodeKind.choices)
    name = models.CharField(max_length=100)
    signing_key = models.CharField(max_length=64, unique=True)
    holder_card = models.JSONField()
    # This is the version in the card (R7). A newer card replaces the stored card by compare-and-swap on it.
    card_version = models.PositiveBigIntegerField(default=1)
    software = models.CharField(max_length=32, blank=True)
    enrolled_at = models.DateTimeField(default=timezone.now, editable=False)
    last_seen_at = models.DateTimeField(null=True, blank=True)
    # `vaults.selectors.retired_nodes` says whether the retirement is in effect.
    retired_at = models.DateTimeField(null=True, blank=True)
    # This is when the node was asked what it has signed, in Unix milliseconds, or 0 once it has answered.
    restore_question = models.BigIntegerField(default=0, db_default=0)

    def __str__(self) -> str:
        return self.name


class EnrolmentCode(models.Model):
    """A single-use code with which a node enrols. Only its hash is stored."""

    organisation = models.ForeignKey(
        Organisation, null=True, blank=True, on_delete=models.PROTECT, related_name="+"
    )
    owner = models.ForeignKey(Member, null=True, blank=True, on_delete=models.PROTECT, related_name="+")
    kind = models.CharField(max_length=8, choices=NodeKind.choices)
    name = models.CharField(max_length=100)
    code_hash = models.CharField(max_length=64, unique=True)
    expires_at = models.DateTimeField()
    used_at = models.DateTimeField(null=True, blank=True)
    node = models.ForeignKey(Node, null=True, blank=True, on_delete=models.PROTECT, related_name="+")

    def __str__(self) -> str:
        return self.name


class Project(models.Model):
    """A project of user-controlled wallets. It is stored and listed for compatibility with Cobo's API."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="projects")
    name = models.CharField(max_length=100)
    participants = models.PositiveSmallIntegerField()
    threshold = models.PositiveSmallIntegerField()
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    class Meta:
        constraints: ClassVar = [
            models.CheckConstraint(
                condition=Q(threshold__gte=2, threshold__lte=F("participants")), name="project_threshold"
            ),
        ]
        indexes: ClassVar = [
            models.Index(fields=["organisation", "-created_at", "-id"], name="project_by_organisation")
        ]

    def __str__(self) -> str:
        return self.name


class VaultType(models.TextChoices):
    ORG_CONTROLLED = "Org-Controlled"
    USER_CONTROLLED = "User-Controlled"


class Vault(models.Model):
    """A vault: one root key per curve, and the groups that hold shares of those keys."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="vaults")
    project = models.ForeignKey(
        Project, null=True, blank=True, on_delete=models.PROTECT, related_name="vaults"
    )
    name = models.CharField(max_length=30)
    type = models.CharField(max_length=16, choices=VaultType.choices)
    policy = models.TextField()  # canonical JSON of wire.policy.vault_policy.VaultPolicy
    # Only `tss.history` writes these. The tip is the hex digest of the latest governance entry that the rows
    # reflect, and is empty if the history is not proved. The conflict is true while the entries disagree.
    history_tip = models.CharField(max_length=64, blank=True, default="", db_default="")
    history_conflict = models.BooleanField(default=False, db_default=False)
    # `quorate.vault_setup.archiving` says whether the vault is still archived.
    archived_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["organisation", "name"], name="vault_name_once_per_organisation"),
        ]
        indexes: ClassVar = [
            models.Index(fields=["organisation", "type", "-created_at", "-id"], name="vault_by_organisation"),
            models.Index(fields=["project", "-created_at", "-id"], name="vault_by_project"),
        ]

    def __str__(self) -> str:
        return self.name


class PolicyAttachment(models.Model):
    """An attachment that a current, past, proposed or drafted policy of the vault names."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="policy_attachments")
    hash = models.CharField(max_length=64)
    content = models.TextField()  # canonical JSON

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["hash", "vault"], name="attachment_once_per_vault"),
        ]

    def __str__(self) -> str:
        return self.hash


class VaultLabel(models.Model):
    """A label of a vault. A right that names the label covers the vault (`vaults.limits`)."""

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="labels", db_index=False)
    name = models.CharField(max_length=30)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "name"], name="label_once_per_vault")
        ]

    def __str__(self) -> str:
        return self.name


class Curve(models.TextChoices):
    SECP256K1 = "SECP256K1"
    ED25519 = "ED25519"


class RootKey(models.Model):
    """A vault's root extended public key for one curve.

    It is only the coordinator's claim. The nodes print their own copy for comparison (R3).
    """

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="root_keys")
    curve = models.CharField(max_length=9, choices=Curve.choices)
    root_extended_public_key = models.CharField(max_length=120)
    # This is when the complete private key was first exported. It is never cleared (R19).
    exported_at = models.DateTimeField(null=True, blank=True)
    # No address of the key has been given out (`tss.nodes.key_risk`). This is known only for generated keys.
    is_unused = models.BooleanField(default=False, db_default=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "curve"], name="one_root_key_per_curve")
        ]

    def __str__(self) -> str:
        return self.root_extended_public_key


class GroupType(models.TextChoices):
    MAIN = "MainGroup"
    SIGNING = "SigningGroup"
    RECOVERY = "RecoveryGroup"


class GroupStatus(models.TextChoices):
    NEW = "New"
    VALID = "Valid"
    UNAVAILABLE = "Unavailable"


class Group(models.Model):
    """A key share holder group: n holders with the threshold t, and the manifest that they pin (R7)."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="groups")
    type = models.CharField(max_length=16, choices=GroupType.choices)
    status = models.CharField(max_length=12, choices=GroupStatus.choices, default=GroupStatus.NEW)
    participants = models.PositiveSmallIntegerField()
    threshold = models.PositiveSmallIntegerField()
    epoch = models.PositiveIntegerField(default=1)
    manifest = models.TextField()  # canonical JSON of wire.holders.manifest.Manifest
    manifest_hash = models.CharField(max_length=64)
    # This is set when the group is deleted or superseded. It hides the group from lists but erases no share
    # (R16).
    retired_at = models.DateTimeField(null=True, blank=True)
    # A Refresh is requested this long after the previous one. If null, only an Import triggers a Refresh.
    refresh_every = models.DurationField(null=True, blank=True)
    next_refresh_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)
    # If true, the operator has exempted the group from the vault's entries (tss/restore/reinstatement.py).
    reinstated = models.BooleanField(default=False, db_default=False)

    class Meta:
        constraints: ClassVar = [
            # With t = 1, each holder would have the complete key (docs/reference/rest-api.md).
            models.CheckConstraint(
                condition=Q(threshold__gte=2, threshold__lte=F("participants")), name="group_threshold"
            ),
            models.UniqueConstraint(
                fields=["vault"],
                condition=Q(type="MainGroup", status="Valid", retired_at__isnull=True),
                name="one_active_main_group",
            ),
            models.CheckConstraint(
                condition=Q(refresh_every__isnull=True) | Q(next_refresh_at__isnull=False),
                name="group_refresh_schedule",
            ),
        ]
        indexes: ClassVar = [
            models.Index(fields=["vault", "-created_at", "-id"], name="group_by_vault"),
            models.Index(fields=["vault", "type", "-created_at", "-id"], name="group_by_vault_and_type"),
            models.Index(
                fields=["next_refresh_at"],
                condition=Q(next_refresh_at__isnull=False),
                name="group_by_next_refresh",
            ),
            models.Index(
                fields=["vault"], condition=Q(status="Valid", retired_at__isnull=False), name="deleted_groups"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.type} {self.threshold} of {self.participants}"

    @property
    def organisation_id(self) -> uuid.UUID:
        return self.vault.organisation_id


class HolderStatus(models.TextChoices):
    VALID = "Valid"
    CHANGED = "Changed"


class Holder(models.Model):
    """A node's membership in a group, at one share index."""

    group = models.ForeignKey(Group, on_delete=models.CASCADE, related_name="holders")
    index = models.PositiveSmallIntegerField()  # from 1 to n, as in the manifest
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="holders")
    name = models.CharField(max_length=100)
    signer = models.BooleanField(default=False)
    status = models.CharField(max_length=8, choices=HolderStatus.choices, default=HolderStatus.VALID)
    # This node replaces the holder in the next Recovery or change of members. The status is then Changed.
    replacement = models.ForeignKey(
        Node, null=True, blank=True, on_delete=models.PROTECT, related_name="replaces"
    )
    # The node has lost its vote by a replacement in another group (`tss.requests.replaced_nodes`).
    replaced_elsewhere = models.BooleanField(default=False, db_default=False)
    # The node has reported that it needs a new share before it can sign every payment, as after a restore.
    needs_refresh = models.BooleanField(default=False, db_default=False)

    # This selects the rows whose `can_approve` is true.
    CAN_APPROVE: ClassVar = Q(status=HolderStatus.VALID, replaced_elsewhere=False)
    # This selects the holders that a vault's health counts. A disabled owner may have left with the node.
    IS_COUNTED: ClassVar = Q(node__owner=None) | Q(node__owner__user__is_active=True)

    @property
    def can_approve(self) -> bool:
        return self.status == HolderStatus.VALID and not self.replaced_elsewhere

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["group", "index"], name="holder_index_once"),
            models.UniqueConstraint(fields=["group", "node"], name="holder_node_once"),
            models.CheckConstraint(condition=Q(index__gte=1), name="holder_index_from_one"),
            models.CheckConstraint(
                condition=Q(status="Changed", replacement__isnull=False)
                | Q(status="Valid", replacement__isnull=True),
                name="holder_changed_has_replacement",
            ),
        ]

    def __str__(self) -> str:
        return self.name


class KeyShareGroup(models.Model):
    """The id under which the Cobo-compatible API shows a group's shares on one curve."""

    id = models.CharField(primary_key=True, max_length=20)
    group = models.ForeignKey(Group, on_delete=models.CASCADE, related_name="key_share_groups")
    curve = models.CharField(max_length=9, choices=Curve.choices)
    root_extended_public_key = models.CharField(max_length=120)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["group", "curve"], name="one_share_group_per_curve")
        ]

    def __str__(self) -> str:
        return self.id


class RowCount(models.Model):
    """The number of rows in an API list, updated with each write so that a total never needs a table scan."""

    scope = models.CharField(primary_key=True, max_length=120)
    count = models.PositiveIntegerField(default=0)

    def __str__(self) -> str:
        return self.scope


class Upgrade(models.Model):
    """The coordinator's upgrade to 0.4.0. Only migrations and `vaults.upgrades` change this row."""

    version = models.CharField(primary_key=True, max_length=32)
    finished_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return self.version


class ReleaseUpgrade(models.Model):
    """An upgrade to 0.5.0 or later. Only migrations and `vaults.upgrades` change these rows."""

    version = models.CharField(primary_key=True, max_length=32)
    finished_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return self.version
