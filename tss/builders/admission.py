"""The checks that apply to a new request of any type: its fields, its vault, and the other requests."""

from tss.abilities import may_request
from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.builders.params import RequestParams
from tss.builders.switch import find_requested_type
from tss.freezes import is_stopped_by_freeze
from tss.models import (
    OPEN_STATES,
    RequestType,
    TssRequest,
)
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.requests.stalled import load_stalls
from tss.vault_snapshot import GOVERNING_TYPES
from vaults import limits
from vaults.errors import ErrorCode, ServiceError, invalid, missing, wrong_state
from wire.intents.intent import KEY_CREATION_TYPES, SHARING_TYPES

_MAX_DESCRIPTION = 1000


def check_fields(params: RequestParams) -> None:
    """Raise ServiceError 2003 or 2006 for parameters that are invalid in any vault."""
    if not params.type:
        raise missing("type")
    if params.type not in RequestType.values:
        raise invalid("type", f"must be one of {', '.join(RequestType.values)}")
    if len(params.description) > _MAX_DESCRIPTION:
        raise invalid("description", f"must be text of at most {_MAX_DESCRIPTION} characters")
    for field, value in (("sign", params.batch), ("export", params.recipient), ("import", params.brought)):
        if value is not None and params.type.lower() != field:
            raise invalid(field, f"is not allowed in a request of type {params.type}")
    if params.prove_history and params.type != RequestType.POLICY_CHANGE:
        raise invalid("prove_history", f"is not allowed in a request of type {params.type}")
    if params.history and params.type not in KEY_CREATION_TYPES:
        raise invalid("history", f"is not allowed in a request of type {params.type}")
    if params.history not in ("", "proved"):
        raise invalid("history", "must be proved, because every new key is proved")


def check_vault_allows(context: CreationContext) -> None:
    """Raise ServiceError 2025 or 2029 if the policy, a freeze or the history rules out the request."""
    _check_creator(context)
    if context.state.frozen_by is not None and is_stopped_by_freeze(context.type, context.vault.pk):
        raise wrong_state(
            f"The vault was frozen by {context.state.frozen_by}. To unfreeze it, the Main group must approve "
            "a policy change."
        )
    check_not_sealed(context)
    if context.params.prove_history and context.tip:
        raise wrong_state("The vault's history is already proved.", "prove_history")
    if context.state.history_conflict and context.type not in (*GOVERNING_TYPES, RequestType.SIGN):
        raise wrong_state(
            "The vault's history has a conflict, because its holders have approved changes that contradict "
            f"each other. Nodes refuse a request of type {context.type} until the conflict is settled. To "
            "settle it, create a PolicyChange, which may leave the policy unchanged. If the Main group is "
            "lost, create a Recovery or a RoleChange."
        )


def check_not_sealed(context: CreationContext) -> None:
    """Raise ServiceError 2029 if the vault is unproved, unless the request is a Sign or the switch (R40)."""
    is_allowed = context.type in (*KEY_CREATION_TYPES, RequestType.SIGN) or context.params.prove_history
    if context.main and not context.tip and not is_allowed:
        raise wrong_state(
            "The vault has no proved history, so it can only sign and freeze. First choose Switch to a "
            "proved history on its page, or create a PolicyChange with `prove_history`. If the Main group is "
            "lost, name a Recovery group as its source."
        )


def _check_creator(context: CreationContext) -> None:
    """Raise ServiceError 2025 unless the vault's policy lets the actor create this type of request (R12)."""
    limits.check_may_act(context.params.actor, context.params.vault.pk)
    type = find_requested_type(context)
    allowed = context.policy.creators.get(type, ())
    if not may_request(context.params.actor.member, context.policy, type):
        allowed_roles = f"only these roles: {', '.join(allowed)}" if allowed else "nobody"
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            f"Under the vault policy, a request of type {type} may be created by {allowed_roles}.",
            "type",
        )


def check_not_stalled(context: CreationContext, draft: Draft) -> None:
    """Raise ServiceError 2029 if the target group has a stalled ceremony that must be completed first (R26).

    A Recovery is exempt, because it is the way out if that ceremony cannot be completed. Requests that create
    no shares are exempt too.
    """
    if context.type == RequestType.RECOVERY or context.type not in SHARING_TYPES:
        return
    for stall in load_stalls(draft.target.vault_id):
        request = stall.ceremony.request
        if request.target_group == draft.target and not find_unsatisfiable_reason(request):
            raise wrong_state(
                f"All holders have already stored the new key shares of request {request.id}, which is "
                f"unfinished. Retry that request first. It is waiting for {stall.awaited_names}. If a node "
                "is lost, the other nodes accept no further shares for this group, so replace the group.",
                context.names.target,
            )


def check_no_open_request(context: CreationContext, draft: Draft) -> None:
    """Raise ServiceError 2029 if an open request changes the target group. Sign requests never conflict."""
    if context.type == RequestType.SIGN:
        return
    others = TssRequest.objects.filter(target_group=draft.target, state__in=OPEN_STATES)
    if others.exclude(type=RequestType.SIGN).exists():
        raise wrong_state(
            "The group already has an open request. Wait until that request ends, or cancel it.",
            context.names.target,
        )
