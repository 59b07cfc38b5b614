"""The intent of a new request, which follows from its draft."""

import secrets

from tss.abilities import SERVICE_ACCOUNT
from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.builders.history_link import build_history_link
from tss.builders.node_versions import RequestVoters, find_min_software
from tss.builders.quorum_safety import count_operators_needed
from tss.vault_snapshot import MAIN_CHANGING_TYPES, load_main_since
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from wire.ceremonies.ceremony_context import protocol_for
from wire.intents.intent import (
    CURVES,
    POLICY_CHANGE,
    Intent,
    IntentRequester,
)
from wire.policy.required_approvals import all_voters, required_votes

# These actors are neither members nor API keys: `system` is the schedule or a management command, and
# `rpc_key` is a key in a URL (`quorate.rpc.rpc_keys`). An intent limits the length of the requester's id.
_SERVICE_ACTOR_KINDS = ("system", "rpc_key")
_MAX_REQUESTER = 64
# Only a PolicyChange that demands such an old version lifts the freezes that it does not name, which the
# coordinator may not know (`Intent.names_freezes`).
_LIFTS_BY_AGE = "0.1.0"


def build_intent(
    context: CreationContext, draft: Draft, request_id: str, now: int
) -> tuple[Intent, RequestVoters]:
    """Return the intent and its voters. `now` is in Unix milliseconds. Raises ServiceError 2025 or 2029."""
    intent = _fill_intent(context, draft, request_id, now)
    voters = _collect_voters(intent, context, draft)
    voters.require_version(find_min_software(draft.min_software))
    return intent, voters


def _fill_intent(context: CreationContext, draft: Draft, request_id: str, now: int) -> Intent:
    # The clock may have been set back since the last change of the Main group.
    not_before = (
        max(now, load_main_since(context.vault.pk) + 1) if context.type in MAIN_CHANGING_TYPES else now
    )
    source = draft.source
    lifts_by_age = context.type == POLICY_CHANGE and draft.lifts is None
    return Intent(
        organisation_id=str(context.vault.organisation_id),
        vault_id=str(context.vault.id),
        request_id=request_id,
        type=context.type,
        source=source.active_set.reference() if source else None,
        target=draft.target_reference(),
        expected=draft.expected,
        eligible=tuple(holder.node_id for holder in source.eligible) if source else (),
        replaces=draft.replaces,
        retires=draft.retires,
        new_policy_hash=draft.new_policy_hash,
        original_main=draft.original_main,
        remaining_recovery=draft.remaining_recovery,
        operators_needed=count_operators_needed(draft.manifest, context),
        overlap_accepted=context.params.accept_overlap,
        curves=tuple(key.curve for key in draft.expected) or CURVES,
        protocol=protocol_for(context.type, draft.batch),
        min_software=_LIFTS_BY_AGE if lifts_by_age else find_min_software(draft.min_software),
        policy_hash=context.policy.hash(),
        requester=_build_requester(context.params.actor),
        not_before=not_before,
        expires=not_before + context.policy.request_lifetime,
        nonce=secrets.token_bytes(32),
        description=context.params.description,
        sign=draft.batch,
        export=context.params.recipient,
        importer=context.params.brought.importer if context.params.brought else None,
        history=build_history_link(context, draft),
        gas_for=context.params.gas_for,
        # A holder's clock may be ahead, and no request can name a freeze before its time.
        lifts=tuple(freeze for freeze in draft.lifts or () if freeze.time <= not_before),
    )


def _collect_voters(intent: Intent, context: CreationContext, draft: Draft) -> RequestVoters:
    """Return the votes that the intent needs, with the nodes and names of the voters and notified holders."""
    all_votes = required_votes(intent, draft.manifest, context.policy)
    names = dict(draft.notified)
    if draft.source is not None:
        names |= {holder.node_id: holder.name for holder in draft.source.eligible}
    names |= {node_id: info.name for node_id, info in draft.holder_info.items()}
    nodes = context.get_nodes((*all_voters(all_votes), *draft.notified))
    return RequestVoters(all_votes, nodes, names)


def _build_requester(actor: Actor) -> IntentRequester:
    """Return the actor as an intent names it. Raises ServiceError 2025 if it may not create requests."""
    api_key = actor.api_key.public_key if actor.api_key else ""
    if actor.member is not None:
        return IntentRequester(kind="member", id=str(actor.member.id), api_key=api_key)
    if actor.api_key is not None:
        return IntentRequester(kind=SERVICE_ACCOUNT, id=str(actor.api_key.id), api_key=api_key)
    kind, _, id = actor.label.partition(":")
    if kind in _SERVICE_ACTOR_KINDS:
        return IntentRequester(kind=SERVICE_ACCOUNT, id=id[:_MAX_REQUESTER], api_key="")
    raise ServiceError(ErrorCode.FORBIDDEN, "Only a member or an API key can create a request.")
