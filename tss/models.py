"""TSS requests, approvals, ceremonies with their mailbox, and share sets.

The constraints carry the rules: one open request per target group that changes it, one running ceremony per
vault key that changes shares (R24), one value per mailbox slot (R22), one decision per holder. Changed by
tss.services only.
"""

from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from mpc.signing import EARLY
from vaults.models import Group, Node, Organisation, Vault


class RequestType(models.TextChoices):
    """The type of a request. Only the first three exist in the Cobo-compatible endpoints and events."""

    KEY_GEN = "KeyGen"
    KEY_GEN_FROM_KEY_GROUP = "KeyGenFromKeyGroup"
    RECOVERY = "Recovery"
    REFRESH = "Refresh"
    RESHARE = "Reshare"
    SIGN = "Sign"
    IMPORT = "Import"
    EXPORT = "Export"
    ROLE_CHANGE = "RoleChange"
    POLICY_CHANGE = "PolicyChange"
    ERASE = "Erase"


COMPATIBLE_TYPES = (RequestType.KEY_GEN, RequestType.KEY_GEN_FROM_KEY_GROUP, RequestType.RECOVERY)


class State(models.TextChoices):
    """The state of a request, from which Cobo's status is derived (`tss.responses.COMPATIBLE_STATUS`)."""

    AWAITING_APPROVAL = "AwaitingApproval"
    APPROVED = "Approved"
    RUNNING = "Running"
    SUCCEEDED = "Succeeded"
    FAILED = "Failed"
    REJECTED = "Rejected"
    EXPIRED = "Expired"
    CANCELLED = "Cancelled"
    UNSATISFIABLE = "Unsatisfiable"


OPEN_STATES = (State.AWAITING_APPROVAL, State.APPROVED, State.RUNNING)


# A foreign key has `db_index=False` if another index starts with its column, because every Sign request has
# to update all indexes.
class TssRequest(models.Model):
    """A request with its intent and state. Every change increments `version`, for compare-and-swap."""

    # The id is yyyymmddHHMMSS, the milliseconds and 15 random digits.
    id = models.CharField(primary_key=True, max_length=32)
    organisation = models.ForeignKey(
        Organisation, on_delete=models.PROTECT, related_name="tss_requests", db_index=False
    )
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="tss_requests", db_index=False)
    target_group = models.ForeignKey(
        Group, on_delete=models.PROTECT, related_name="tss_requests", db_index=False
    )
    source_group = models.ForeignKey(
        Group, null=True, blank=True, on_delete=models.PROTECT, related_name="sourced_requests"
    )
    # These are the source holders as the caller named them (R21). The list is empty if the coordinator chose
    # them.
    source_node_ids = models.JSONField(default=list)
    type = models.CharField(max_length=20, choices=RequestType.choices)
    state = models.CharField(max_length=20, choices=State.choices, default=State.AWAITING_APPROVAL)
    state_reason = models.CharField(max_length=500, blank=True)
    failed_node_ids = models.JSONField(default=list)
    # For a Failed request, this is true if another attempt can help.
    retryable = models.BooleanField(default=False)
    version = models.PositiveIntegerField(default=0)
    attempt = models.PositiveSmallIntegerField(default=1)
    # These are the minimum numbers of distinct approving holders, with and without the vault's policy.
    approvals_needed = models.PositiveSmallIntegerField()
    protocol_minimum = models.PositiveSmallIntegerField()
    description = models.CharField(max_length=1000, blank=True)
    requester_member = models.ForeignKey(
        "vaults.Member", null=True, on_delete=models.PROTECT, related_name="+"
    )
    # This is the Sign request whose payments this Sign speeds up or cancels.
    replaces = models.ForeignKey("self", null=True, on_delete=models.PROTECT, related_name="replaced_by")
    # These are the API client's id for the payment, and its signed request as canonical JSON for the nodes
    # (R35).
    external_id = models.CharField(max_length=255, blank=True, default="", db_default="")
    signed_request = models.TextField(blank=True, default="", db_default="")
    intent = models.TextField()  # The intent is canonical JSON.
    digest = models.CharField(max_length=64, unique=True)
    # These documents are canonical JSON, or "" if absent: the target group's future roster, the source
    # group's roster, the governing policy, and the policy that a PolicyChange would introduce.
    manifest = models.TextField()
    source_manifest = models.TextField(blank=True)
    policy = models.TextField()
    new_policy = models.TextField(blank=True)
    created_at = models.DateTimeField(default=timezone.now)
    updated_at = models.DateTimeField(default=timezone.now)
    expires_at = models.DateTimeField()
    # A worker handles an approved request at this time, or immediately if it is null (`tss.jobs`).
    look_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        verbose_name = "TSS request"
        constraints: ClassVar = [
            # Any number of Sign requests may be open for a group, even while another request changes the
            # group.
            models.UniqueConstraint(
                fields=["target_group"],
                condition=Q(state__in=("AwaitingApproval", "Approved", "Running")) & ~Q(type="Sign"),
                name="one_open_request_per_group",
            ),
            # R12: a request never needs zero approvals, or fewer than the protocol needs.
            models.CheckConstraint(
                condition=Q(protocol_minimum__gte=2, approvals_needed__gte=models.F("protocol_minimum")),
                name="request_needs_approvals",
            ),
        ]
        indexes: ClassVar = [
            models.Index(fields=["target_group", "-created_at", "-id"], name="request_by_group"),
            models.Index(fields=["vault", "-created_at", "-id"], name="request_by_vault"),
            models.Index(fields=["organisation", "-created_at", "-id"], name="request_by_organisation"),
            models.Index(fields=["organisation", "state", "-created_at", "-id"], name="request_by_state"),
            models.Index(fields=["organisation", "type", "-created_at", "-id"], name="request_by_type"),
            # Cobo's API shows these four states as one status.
            models.Index(
                fields=["organisation", "-created_at", "-id"],
                condition=Q(state__in=("Rejected", "Expired", "Cancelled", "Unsatisfiable")),
                name="ended_request_by_organisation",
            ),
            models.Index(fields=["organisation", "-updated_at", "-id"], name="request_by_update"),
            models.Index(fields=["organisation", "-expires_at", "-id"], name="request_by_expiry"),
            models.Index(
                fields=["organisation", "state", "-updated_at", "-id"], name="request_by_state_update"
            ),
            models.Index(
                fields=["organisation", "state", "-expires_at", "-id"], name="request_by_state_expiry"
            ),
            models.Index(fields=["vault", "-updated_at", "-id"], name="request_by_vault_update"),
            models.Index(fields=["vault", "state", "-created_at", "-id"], name="request_by_vault_state"),
            # Nodes receive the few requests that await approval, oldest first.
            models.Index(
                fields=["created_at"],
                condition=Q(state="AwaitingApproval"),
                name="awaiting_request_by_age",
            ),
            # This index finds a vault's governance changes among all its Sign requests.
            models.Index(
                fields=["vault", "updated_at"],
                condition=Q(type__in=("PolicyChange", "RoleChange", "Recovery"), state="Succeeded"),
                name="decree_by_vault",
            ),
            # The sweeper finds the few requests that can still expire, however many have ended.
            models.Index(
                fields=["expires_at"],
                condition=Q(state__in=("AwaitingApproval", "Approved")),
                name="waiting_request_by_expiry",
            ),
            # These requests wait for a worker. A Sign that starts with its last approval never enters this
            # index.
            models.Index(fields=["vault"], condition=Q(state="Approved"), name="approved_request"),
        ]

    def __str__(self) -> str:
        return self.id


class RequestEvent(models.Model):
    """An entry in a request's timeline, written in the same transaction as the change that it records."""

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="events", db_index=False)
    version = models.PositiveIntegerField()
    kind = models.CharField(max_length=40)
    state = models.CharField(max_length=20, choices=State.choices)
    actor = models.CharField(max_length=120)
    detail = models.JSONField(default=dict)
    time = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "version"], name="one_event_per_version")
        ]

    def __str__(self) -> str:
        return f"{self.request_id} {self.version} {self.kind}"


class Proofs(models.TextChoices):
    """How much of the vault's history a node was sent to verify a request (`tss.nodes.proved`)."""

    KNOWN = "", "nothing that it had not proved before"
    SOME = "some", "what it had not proved before"
    PAGE = "page", "a part of everything"
    ALL = "all", "everything"
    LACKING = "lacking", "too little: it is shown everything, or the next page"
    IN_VAIN = "in vain", "everything, and it still refuses"


class Voter(models.Model):
    """A holder that receives a request.

    It votes as a source holder, as a target holder, or as both. If it is neither, it is only notified (R17).
    """

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="voters", db_index=False)
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="votes")
    name = models.CharField(max_length=100)
    source = models.BooleanField(default=False)
    target = models.BooleanField(default=False)
    # R14: the requester's own vote does not count among the source holders.
    counts_as_source = models.BooleanField(default=False)
    # For a target holder, this becomes `Holder.signer` in the new roster.
    signer = models.BooleanField(default=False)
    proofs = models.CharField(max_length=7, choices=Proofs.choices, default=Proofs.KNOWN, blank=True)
    # This counts the certificates and governance changes in the pages sent so far.
    proofs_shown = models.PositiveIntegerField(default=0)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "node"], name="one_voter_per_holder")
        ]
        indexes: ClassVar = [
            # Every sync request queries this index, which is usually empty.
            models.Index(
                fields=["node"],
                condition=Q(proofs__in=("some", "page", "all", "lacking")),
                name="voter_with_proofs",
            ),
        ]

    def __str__(self) -> str:
        return self.name


class Decision(models.TextChoices):
    APPROVE = "approve"
    REJECT = "reject"
    WITHDRAW = "withdraw"


class SignedBy(models.TextChoices):
    """The signer of a decision. An approval needs the node, and a passkey if the card requires it (R7)."""

    NODE = "node"
    PASSKEY = "passkey"


class Approval(models.Model):
    """A holder's signed decision. `signed` is the wire form, which every node verifies for itself.

    A withdrawal overwrites the holder's approval.
    """

    request = models.ForeignKey(
        TssRequest, on_delete=models.CASCADE, related_name="approvals", db_index=False
    )
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="approvals")
    kind = models.CharField(max_length=7, choices=SignedBy.choices, default=SignedBy.NODE)
    decision = models.CharField(max_length=8, choices=Decision.choices)
    reason = models.CharField(max_length=500, blank=True)
    signed = models.JSONField()
    # These are the Base64 envelopes of the early round (`tss.ceremonies.early`). They are cleared when the
    # request starts or ends.
    early = models.TextField(blank=True, default="", db_default="")
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "node", "kind"], name="one_decision_per_holder")
        ]

    def __str__(self) -> str:
        return f"{self.decision} by {self.node_id}"


class Refusal(models.Model):
    """A node's own explanation of why it will not take part in a request. It is informational and not
    binding.
    """

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="refusals")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    code = models.CharField(max_length=64)
    message = models.CharField(max_length=500)
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "node"], name="one_refusal_per_holder")
        ]

    def __str__(self) -> str:
        return f"{self.code} by {self.node_id}"


class Introduction(models.Model):
    """A holder's signed statement that its operator has pinned another node (`wire.introduction`).

    It is relayed to nodes that accept introductions. The field `word` holds the signed statement.
    """

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="introductions")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    introduced = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    word = models.JSONField()
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["request", "node", "introduced"], name="one_introduction_per_holder"
            )
        ]

    def __str__(self) -> str:
        return f"{self.introduced_id} by {self.node_id}"


class CeremonyState(models.TextChoices):
    """The state of a ceremony.

    A STALLED ceremony failed after all participants had prepared their shares, so some may have activated
    them. No other attempt replaces it, and it accepts its missing messages at any time (R26).
    """

    OPEN = "open"
    STALLED = "stalled"
    SUCCEEDED = "succeeded"
    FAILED = "failed"


class Ceremony(models.Model):
    """One attempt to run a request's MPC protocol. `round` is the first round that is not complete yet."""

    session_id = models.CharField(primary_key=True, max_length=64)
    request = models.ForeignKey(
        TssRequest, on_delete=models.PROTECT, related_name="ceremonies", db_index=False
    )
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="ceremonies")
    attempt = models.PositiveSmallIntegerField()
    # This is true for a first attempt whose first-round messages arrived with the approvals.
    early = models.BooleanField(default=False, db_default=False)
    protocol = models.CharField(max_length=32)
    changes_shares = models.BooleanField(default=True)
    # These are the node ids of the source holders that deal or sign in this attempt (R21). A KeyGen has none.
    dealers = models.JSONField(default=list)
    participants = models.PositiveSmallIntegerField()
    rounds = models.PositiveSmallIntegerField()
    state = models.CharField(max_length=10, choices=CeremonyState.choices, default=CeremonyState.OPEN)
    round = models.PositiveSmallIntegerField(default=0)
    reason = models.CharField(max_length=500, blank=True)
    blamed_node_ids = models.JSONField(default=list)
    # This is true if the blamed nodes' signed messages prove the fault, and false if they were silent or only
    # accused.
    proven = models.BooleanField(default=False)
    # This is the node that made an unproven accusation.
    accuser_node_id = models.CharField(max_length=64, blank=True, default="")
    started_at = models.DateTimeField(default=timezone.now)
    progress_at = models.DateTimeField(default=timezone.now)
    deadline = models.DateTimeField()
    finished_at = models.DateTimeField(null=True, blank=True)
    # `look_at` is the time of a worker's next check, which defaults to the round timeout (`tss.jobs`).
    # `looks` counts the checks since the last progress.
    look_at = models.DateTimeField(null=True, blank=True)
    looks = models.PositiveIntegerField(default=0, db_default=0)

    class Meta:
        verbose_name_plural = "ceremonies"
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "attempt"], name="one_ceremony_per_attempt"),
            # R24: only one ceremony that changes shares may run for a key.
            models.UniqueConstraint(
                fields=["vault"],
                condition=Q(state="open", changes_shares=True),
                name="one_open_ceremony_per_vault",
            ),
        ]
        indexes: ClassVar = [
            # Every sync request queries the open ceremonies.
            models.Index(fields=["state"], condition=Q(state="open"), name="open_ceremony"),
            models.Index(fields=["state"], condition=Q(state="stalled"), name="stalled_ceremony"),
        ]

    def __str__(self) -> str:
        return self.session_id[:16]

    @property
    def session_attempt(self) -> int:
        """Return the attempt number from which the session id is derived (R20)."""
        return EARLY if self.early else self.attempt


class Participant(models.Model):
    """A node in a ceremony. `index` is its position among the session's participants (`wire.session`)."""

    ceremony = models.ForeignKey(Ceremony, on_delete=models.CASCADE, related_name="members", db_index=False)
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="ceremonies")
    index = models.PositiveSmallIntegerField()
    name = models.CharField(max_length=100)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["ceremony", "index"], name="participant_index_once"),
            models.UniqueConstraint(fields=["ceremony", "node"], name="participant_node_once"),
        ]

    def __str__(self) -> str:
        return self.name


class Message(models.Model):
    """A signed envelope in a write-once slot of a ceremony's mailbox (R22)."""

    ceremony = models.ForeignKey(Ceremony, on_delete=models.CASCADE, related_name="messages", db_index=False)
    type = models.PositiveSmallIntegerField()
    round = models.PositiveSmallIntegerField()
    sender = models.PositiveSmallIntegerField()
    recipient = models.PositiveSmallIntegerField()
    envelope = models.BinaryField()
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["ceremony", "type", "round", "sender", "recipient"], name="one_value_per_slot"
            ),
        ]

    def __str__(self) -> str:
        return f"round {self.round} from {self.sender}"


class SigningResult(models.Model):
    """The verified signatures of a Sign request, in the order of its items.

    Each entry of `signatures` has "signature" and "public_key" in hex, and for ECDSA also "recovery_id" and
    "der" (`tss.ceremonies.signatures`).
    """

    request = models.OneToOneField(TssRequest, on_delete=models.CASCADE, related_name="signing_result")
    signatures = models.JSONField()

    def __str__(self) -> str:
        return f"{len(self.signatures)} signatures"


class Erasure(models.Model):
    """A successful Erase: the Main group's proof (wire.erase), which nodes accept until `valid_until`."""

    request = models.OneToOneField(TssRequest, on_delete=models.CASCADE, related_name="erasure")
    group = models.ForeignKey(Group, on_delete=models.PROTECT, related_name="erasures")
    proof = models.BinaryField()
    valid_until = models.DateTimeField()

    def __str__(self) -> str:
        return f"Erase of group {self.group_id}"


class EvidenceKind(models.TextChoices):
    EQUIVOCATION = "equivocation", "one sender signed two messages for one slot"
    SPLIT_VIEW = "split_view", "two participants signed messages of different sessions or transcripts"


class Evidence(models.Model):
    """Two validly signed envelopes that cannot both be honest (R22).

    `reporter` is the node that submitted them, or null if the coordinator's mailbox detected the conflict.
    """

    ceremony = models.ForeignKey(Ceremony, on_delete=models.CASCADE, related_name="evidence")
    kind = models.CharField(max_length=12, choices=EvidenceKind.choices)
    sender = models.PositiveSmallIntegerField()
    round = models.PositiveSmallIntegerField()
    first = models.BinaryField()
    second = models.BinaryField()
    reporter = models.ForeignKey(Node, null=True, blank=True, on_delete=models.PROTECT, related_name="+")
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        verbose_name_plural = "evidence"
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["ceremony", "kind", "sender", "round"], name="one_evidence_per_sender_and_round"
            )
        ]

    def __str__(self) -> str:
        return f"round {self.round} from {self.sender}"


class ShareSet(models.Model):
    """The certified shares of one group at one epoch. `certificate` is the encoded certificate (R25).

    `manifest` is the set's roster as canonical JSON. `previous_hash` is the certificate hash of the set that
    dealt this set, or "" for a KeyGen. `active` marks the set that the group currently uses. `superseded_at`
    is when a later set replaced it or its group was retired.
    """

    group = models.ForeignKey(Group, on_delete=models.PROTECT, related_name="share_sets")
    ceremony = models.OneToOneField(Ceremony, on_delete=models.PROTECT, related_name="share_set")
    epoch = models.PositiveIntegerField()
    manifest = models.TextField()
    certificate = models.BinaryField()
    certificate_hash = models.CharField(max_length=64, unique=True)
    previous_hash = models.CharField(max_length=64, blank=True)
    active = models.BooleanField(default=False)
    created_at = models.DateTimeField(default=timezone.now)
    superseded_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["group", "epoch"], name="one_share_set_per_epoch"),
            models.UniqueConstraint(fields=["group"], condition=Q(active=True), name="one_active_share_set"),
        ]

    def __str__(self) -> str:
        return self.certificate_hash[:16]


class ShareBackup(models.Model):
    """A node's report that one of its backups contains its share of this set (`tss.nodes.backups`).

    `drilled_at` is the time of the last restore test, in which the node started a copy of itself from a
    backup.
    """

    share_set = models.ForeignKey(ShareSet, on_delete=models.CASCADE, related_name="backups")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    made_at = models.DateTimeField()
    drilled_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["share_set", "node"], name="one_share_backup_per_holder")
        ]

    def __str__(self) -> str:
        return f"backup of {self.node_id}"


class SetStatement(models.Model):
    """A holder's signed statement that it has erased or abandoned its share of a set (R26, R28)."""

    ceremony = models.ForeignKey(Ceremony, on_delete=models.CASCADE, related_name="statements")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    state = models.CharField(max_length=9)
    signed = models.JSONField()
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["ceremony", "node", "state"], name="one_set_statement_per_state")
        ]

    def __str__(self) -> str:
        return f"{self.state} by {self.node_id}"


class ReportedSet(models.Model):
    """A node's report that its newest share set of a group has a different epoch than the database's.

    If the node is behind, it was offline or restored from an old backup, and it is sent the missing
    certificates (`tss.nodes.catching_up`). If it is ahead, the database was restored from an old dump, and
    the vault's requests wait until the set has been restored (`tss.nodes.reconcile`).
    """

    group = models.ForeignKey(Group, on_delete=models.CASCADE, related_name="reported_sets")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    epoch = models.PositiveBigIntegerField()
    noticed_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["group", "node"], name="one_reported_set_per_holder")
        ]

    def __str__(self) -> str:
        return f"epoch {self.epoch} by {self.node_id}"


class ProvedSet(models.Model):
    """The newest share set of a group that a node has verified, as far as its sync requests show.

    Later requests include only the certificates after this set, and the governance changes after
    `decrees_until` (`tss.nodes.proved`).
    """

    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    group = models.ForeignKey(Group, on_delete=models.CASCADE, related_name="+")
    share_set = models.ForeignKey(ShareSet, on_delete=models.CASCADE, related_name="+")
    decrees_until = models.DateTimeField()

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["node", "group"], name="one_proved_set_per_group")
        ]

    def __str__(self) -> str:
        return f"{self.share_set_id} by {self.node_id}"


class Freeze(models.Model):
    """A holder's latest freeze of a vault (`wire.freeze`), which lasts until the Main group votes to lift it.

    The field `word` holds the signed statement.
    """

    vault = models.ForeignKey(Vault, on_delete=models.CASCADE, related_name="freezes")
    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    word = models.JSONField()
    time = models.DateTimeField()
    lifted_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "node"], name="one_freeze_per_holder")
        ]
        indexes: ClassVar = [
            models.Index(fields=["vault"], condition=Q(lifted_at__isnull=True), name="standing_freeze")
        ]

    def __str__(self) -> str:
        return f"{self.vault_id} by {self.node_id}"


class PolicyStatement(models.Model):
    """A node's latest signed statement of the policy that it enforces (`wire.policy_statement`).

    `statement` is null until the node has sent one. `has_news` is true if the vault has a governance change
    or a statement that the node has not fetched.
    """

    vault = models.ForeignKey(Vault, on_delete=models.CASCADE, related_name="+", db_index=False)
    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    statement = models.JSONField(null=True, blank=True)
    has_news = models.BooleanField(default=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "node"], name="one_policy_statement_per_node")
        ]
        indexes: ClassVar = [models.Index(fields=["node"], condition=Q(has_news=True), name="policy_news")]

    def __str__(self) -> str:
        return f"{self.vault_id} by {self.node_id}"
