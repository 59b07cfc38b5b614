"""Resubmission of a request that ended without any effect."""

from contextlib import suppress
from typing import Any

from django.utils import timezone

from tss.archive import list_events
from tss.builders import RequestParams
from tss.builders.params import ImportedKeys
from tss.documents import parse_intent, parse_manifest
from tss.models import STOPPED_STATES, RequestType, State, TssRequest
from tss.notes import is_bitcoin_transfer
from tss.requests.lifecycle import REPEATED, record_repetition
from tss.requests.locking import retry_on_conflict
from tss.requests.preconditions import is_past_commit_point
from tss.selectors import NEW_GROUP_TYPES
from tss.services.creation import create_request
from tss.services.proposed_tokens import check_proposed_tokens
from vaults import policies
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import GroupType
from vaults.policies import parse_policy
from vaults.services import HolderChoice, lock_vault_sql
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.intents.intent import GOVERNANCE_TYPES, KEY_CREATION_TYPES
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.policy.vault_policy import OPTIONS

# Requests of these types are resubmitted with their source group, which differs from their target group.
_TYPES_WITH_OTHER_SOURCE = (RequestType.KEY_GEN_FROM_KEY_GROUP, RequestType.RECOVERY)
# A stored policy omits these rules when they are empty, and these values remove them in a PolicyChange.
# `export_approvals` is removed together with Export in `creators`.
_REMOVED_RULES: dict[str, object] = {
    "book": EMPTY_ADDRESS_BOOK.to_json(),
    "spending": [],
    "calls": [],
    "export_approvals": None,
    **dict.fromkeys(OPTIONS, False),
}


def can_resubmit(request: TssRequest) -> bool:
    """Return whether the request has ended without effect, and its group or key is still to be made."""
    if not has_ended_without_effect(request) or _belongs_to_transfer(request):
        return False
    if request.type in KEY_CREATION_TYPES and request.vault.root_keys.exists():
        return False
    return request.type not in NEW_GROUP_TYPES or request.target_group.retired_at is None


def find_repetition(request: TssRequest) -> str:
    """Return the id of the request that has repeated this ended request, or ""."""
    if not has_ended_without_effect(request):
        return ""
    if repeated := [each for each in list_events(request) if each.kind == REPEATED]:
        return str(repeated[0].detail["request"])
    if request.type not in NEW_GROUP_TYPES:
        return ""
    # The forms and the API can also ask again for the shares of the same group.
    later = request.target_group.tss_requests.filter(type=request.type, created_at__gt=request.created_at)
    return later.order_by("created_at").values_list("pk", flat=True).first() or ""


def has_ended_without_effect(request: TssRequest) -> bool:
    """Return whether the request has ended without success, and cannot be retried."""
    if request.state == State.FAILED:
        has_expired = timezone.now() >= request.expires_at
        return not request.retryable or (has_expired and not is_past_commit_point(request))
    return request.state in STOPPED_STATES


def _belongs_to_transfer(request: TssRequest) -> bool:
    """Return whether the request signs a transfer, whose nonce or coins another one may have by now."""
    return request.type == RequestType.SIGN and (
        is_bitcoin_transfer(request) or request.transfer_attempts.exists()
    )


def resubmit_request(*, actor: Actor, request: TssRequest) -> TssRequest:
    """Create a new request with the same parameters and the vault's current state. It needs new approvals.

    A request is repeated only once, and later calls return that repetition. Raises ServiceError 2029 if the
    request is open, retryable or successful, and otherwise like `create_request`.
    """

    def step(fresh: TssRequest) -> TssRequest:
        if later := find_repetition(fresh):
            return TssRequest.objects.get(pk=later)
        repetition = _create_repetition(actor, fresh)
        record_repetition(fresh, repetition, actor)
        return repetition

    # The second of two concurrent callers waits for the lock, and then finds the first one's repetition.
    return retry_on_conflict(request.pk, step, locks=lock_vault_sql(request.vault_id))


def _create_repetition(actor: Actor, request: TssRequest) -> TssRequest:
    if _belongs_to_transfer(request):
        raise wrong_state("The request of a transfer cannot be resubmitted. Create a new transfer instead.")
    if not has_ended_without_effect(request):
        raise wrong_state(
            "The request cannot be resubmitted, because it is still open, can be retried or has succeeded "
            f"(state: {request.state})."
        )
    try:
        if request.new_policy:
            _check_lists_unchanged(request)
        return create_request(_rebuild_params(actor, request))
    except CanonicalError, WireError:
        raise wrong_state("The request's stored documents are corrupt. Create a new request.") from None


def check_resubmitted_tokens(request: TssRequest) -> list[str]:
    """Run `check_proposed_tokens` for a request that is about to be resubmitted."""
    # `resubmit_request` reports corrupt documents.
    with suppress(CanonicalError, WireError):
        if request.new_policy and can_resubmit(request):
            return check_proposed_tokens(request.vault, _diff_policy(request))
    return []


def _check_lists_unchanged(request: TssRequest) -> None:
    """Raise ServiceError 2029 if a PolicyChange would undo later changes, because it replaces whole lists."""
    before, after = parse_policy(request.policy), parse_policy(request.new_policy)
    current = policies.current_policy(request.vault)
    for name, label in (
        ("book", "address book"),
        ("spending", "list of spending tiers"),
        ("calls", "list of contract calls"),
    ):
        old = getattr(before, name)
        if getattr(after, name) != old and getattr(current, name) != old:
            raise wrong_state(
                f"The {label} has changed since this request was created, and resubmitting the request would "
                "undo that change. Make your changes again in the current version."
            )


def _rebuild_params(actor: Actor, request: TssRequest) -> RequestParams:
    """Reconstruct the parameters of a request from its stored rows and documents."""
    intent, is_reshare = parse_intent(request.intent), request.type == RequestType.RESHARE
    manifest = parse_manifest(request.manifest)
    rows = {voter.node_id: voter for voter in request.voters.all()}
    target_voters = [rows[node_id] for node_id in manifest.node_ids] if is_reshare else []
    return RequestParams(
        actor=actor,
        vault=request.vault,
        type=request.type,
        target_group_id=str(request.target_group_id),
        source_group_id=_choose_source_group(request),
        source_node_ids=request.source_node_ids or None,
        description=request.description,
        accept_overlap=intent.overlap_accepted,
        holders=[HolderChoice(holder.node_id, holder.name, signer=holder.signer) for holder in target_voters],
        threshold=manifest.threshold if is_reshare else None,
        policy=_diff_policy(request) if request.new_policy else None,
        prove_history=bool(intent.history and intent.history.sets),
        original_main=intent.original_main,
        batch=intent.sign,
        recipient=intent.export,
        brought=ImportedKeys(intent.importer, intent.expected) if intent.importer else None,
    )


def _choose_source_group(request: TssRequest) -> str:
    """Return the id of the source group that the new request must name, or "" if it needs none."""
    source = request.source_group
    if source is None:
        return ""
    # A Recovery group approves a RoleChange or a switch in place of a lost Main group, if it is named.
    replaces_main = request.type in GOVERNANCE_TYPES and source.type == GroupType.RECOVERY
    return str(source.pk) if replaces_main or request.type in _TYPES_WITH_OTHER_SOURCE else ""


def _diff_policy(request: TssRequest) -> dict[str, object]:
    """Return the rules in which a PolicyChange's new policy differs from its predecessor."""
    before, after = (parse_policy(text).to_full_json() for text in (request.policy, request.new_policy))
    changed = [name for name in policies.RULES if after.get(name) != before.get(name)]
    rules: dict[str, Any] = {name: after[name] if name in after else _REMOVED_RULES[name] for name in changed}
    # An omitted list would stay as it is, and a policy omits an empty list of contracts.
    if "contracts" in before.get("book", {}) and "book" in rules:
        rules["book"] = {"contracts": []} | rules["book"]
    return rules
