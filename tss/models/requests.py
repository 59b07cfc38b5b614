"""Models for a request and its timeline.

A constraint allows only one open request that changes a group.
"""

from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from tss.models.shared_texts import SharedTextField
from vaults.models import Group, Organisation, Vault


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
# A request that ends while it waits gets one of these states. They are final, whereas Failed allows a retry.
STOPPED_STATES = (State.REJECTED, State.EXPIRED, State.CANCELLED, State.UNSATISFIABLE)
# The documents that are the same in many requests, and the members in which the intents of a group differ.
SHARED_DOCUMENTS = ("manifest", "source_manifest", "policy", "new_policy")
VARYING_IN_INTENT = ("description", "expires", "nonce", "not_before", "request_id", "sign")


# A foreign key has `db_index=False` if another index starts with its column, or if no query selects by it
# alone. A Sign request's row is written five times, and each time to every index whose condition it meets.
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
        Group,
        null=True,
        blank=True,
        on_delete=models.PROTECT,
        related_name="sourced_requests",
        db_index=False,
    )
    # These are the source holders as the caller named them (R21). The list is empty if the coordinator chose
    # them.
    source_node_ids = models.JSONField(default=list)
    # These voters' approvals do not count (`tss.requests.replaced_nodes`). Spaces separate the node ids.
    excluded_nodes = models.TextField(blank=True, default="", db_default="")
    # If a payment needs outside approvals, the first has the people who are asked (`tss.outside_voters`). The
    # second has the ids of those who have yet to vote, and is empty once enough of them have approved.
    outside_voters = models.TextField(blank=True, default="", db_default="")
    awaited_outside = models.TextField(blank=True, default="", db_default="")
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
        "vaults.Member", null=True, on_delete=models.PROTECT, related_name="+", db_index=False
    )
    # This is the name of that member, or of the service account's key. Releases before 0.8.0 leave it empty.
    requester_name = models.CharField(max_length=100, blank=True, default="", db_default="")
    # This is the Sign request whose payments this Sign speeds up or cancels.
    replaces = models.ForeignKey(
        "self", null=True, on_delete=models.PROTECT, related_name="replaced_by", db_index=False
    )
    # These are the API client's id for the payment, and its signed request as canonical JSON for the nodes
    # (R35).
    external_id = models.CharField(max_length=255, blank=True, default="", db_default="")
    signed_request = models.TextField(blank=True, default="", db_default="")
    # This is a JSON list for the request's note, or "" if it has no note (`tss.notes`).
    note_details = models.TextField(blank=True, default="", db_default="")
    intent = SharedTextField(varying=VARYING_IN_INTENT)  # The intent is canonical JSON.
    digest = models.CharField(max_length=64, unique=True)
    # These documents are canonical JSON, or "" if absent: the target group's future roster, the source
    # group's roster, the governing policy, and the policy that a PolicyChange would introduce.
    manifest = SharedTextField()
    source_manifest = SharedTextField(blank=True)
    policy = SharedTextField()
    new_policy = SharedTextField(blank=True)
    # For an old Sign request, this replaces the rows of the timeline and of the participants (`tss.archive`).
    archive = models.TextField(blank=True, default="", db_default="")
    created_at = models.DateTimeField(default=timezone.now)
    updated_at = models.DateTimeField(default=timezone.now)
    expires_at = models.DateTimeField()
    # A worker handles an approved request at this time, or immediately if it is null (`tss.job_queue`).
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
            models.Index(fields=["external_id"], condition=~Q(external_id=""), name="request_by_external_id"),
            models.Index(
                fields=["replaces"], condition=Q(replaces__isnull=False), name="request_by_replaced"
            ),
            # Cobo's API shows these four states as one status.
            models.Index(
                fields=["organisation", "-created_at", "-id"],
                condition=Q(state__in=("Rejected", "Expired", "Cancelled", "Unsatisfiable")),
                name="ended_request_by_organisation",
            ),
            # A filtered list reads one of these two if many requests match, and sorts them if few do.
            models.Index(fields=["organisation", "-updated_at", "-id"], name="request_by_update"),
            models.Index(fields=["organisation", "-expires_at", "-id"], name="request_by_expiry"),
            models.Index(fields=["vault", "state", "-created_at", "-id"], name="request_by_vault_state"),
            # Nodes receive the few requests that await approval, oldest first.
            models.Index(
                fields=["created_at"],
                condition=Q(state="AwaitingApproval"),
                name="awaiting_request_by_age",
            ),
            # A full node skips the backlog of the vaults that have used up their reserve.
            models.Index(
                fields=["vault"],
                condition=Q(state="AwaitingApproval", type="Sign"),
                name="awaiting_sign_by_vault",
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
    """An entry in a request's timeline, written in the same transaction as the change that it records.

    The entries of an old Sign request have no rows. `tss.archive.list_events` returns them in either case.
    """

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


class CompactionProgress(models.Model):
    """The single row that names the last request that `tss.compaction` has visited."""

    last_request_id = models.CharField(max_length=32, blank=True)

    class Meta:
        verbose_name_plural = "compaction progress rows"

    def __str__(self) -> str:
        return f"up to request {self.last_request_id or '(none)'}"
