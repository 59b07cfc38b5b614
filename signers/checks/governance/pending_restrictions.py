"""Restrictions from governance changes that this node has approved but not verified yet (R12, R16).

Until the node verifies such a change, it cannot know whether the old or the new state is the true one, so it
allows only what both allow. As with a freeze, the restriction covers the requests that use the key or hand it
on. The requests that repair a vault stay possible.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import NamedTuple

from signers.checks.intent_checks import MISSING_ATTACHMENT, check_attachments, check_policy_allows
from signers.checks.rules.local_policy import LocalPolicy, LocalRule
from signers.checks.rules.rule_input import RuleInput
from signers.errors import RefusalError
from signers.store.store import NodeStore
from signers.store.tables.pending_changes import PendingChange
from wire.intents.intent import RETIRED, SIGN, Intent
from wire.policy.vault_policy import VaultPolicy
from wire.votes.freeze import FROZEN_TYPES


class PendingState(NamedTuple):
    """A pending change with the vault policy that it leads to, which is None for a RoleChange."""

    change: PendingChange
    policy: VaultPolicy | None


def load_pending_states(store: NodeStore, intent: Intent) -> list[PendingState]:
    """Return the pending changes of the request's vault. Raises RefusalError missing_attachment."""
    states = []
    for change in store.pending_changes.of_vault(intent.vault_id):
        with blame(change):
            check_attachments(store.attachments, intent, [change.new_policy] if intent.sign else [])
        policy = store.attachments.parse_policy(change.new_policy) if change.new_policy else None
        states.append(PendingState(change, policy))
    return states


def restricting(states: Iterable[PendingState], intent: Intent) -> Iterable[PendingState]:
    """Return the pending changes that restrict this request."""
    return states if intent.type in FROZEN_TYPES else ()


@contextmanager
def blame(change: PendingChange) -> Iterator[None]:
    """Report a refusal in this block as the consequence of the pending change, and name the way out."""
    try:
        yield
    except RefusalError as refusal:
        raise RefusalError(
            # The node keeps fetching the attachments of requests that are refused with their own code.
            MISSING_ATTACHMENT if refusal.code == MISSING_ATTACHMENT else "pending_change",
            f"this node approved governance change {change.request_id} and has not verified its outcome (if"
            f" it failed, run `changes lift {change.request_id}` on this node). After that change:"
            f" {refusal.message}",
        ) from None


def rules_after_changes(
    states: Iterable[PendingState], local_rules: LocalPolicy, request: RuleInput
) -> list[LocalRule]:
    """Return the local rule that would decide the request under each pending vault policy.

    Raises RefusalError pending_change if a change would forbid the request.
    """
    intent, rules = request.intent, []
    for change, policy in restricting(states, intent):
        with blame(change):
            if policy is None:
                _check_after_role_change(change, intent)
                continue
            check_policy_allows(policy, intent)
            # The coordinator sets every expiry by the old policy, so only the request's age can be compared.
            if request.now >= intent.not_before + policy.request_lifetime:
                raise RefusalError("expired", "the request has expired")
            rules.append(local_rules.rule_for(replace(request, book=policy.book)))
    return rules


def _check_after_role_change(change: PendingChange, intent: Intent) -> None:
    """Refuse a request of the Main group that this group could not make after the RoleChange."""
    uses_old_main = intent.source is not None and intent.source.group_id == change.main_group_id
    if uses_old_main and change.parsed_intent.original_main == RETIRED:
        raise RefusalError("source_retired", f"group {change.main_group_id} is retired")
    if uses_old_main and intent.type != SIGN:
        raise RefusalError("source_not_main", f"group {change.main_group_id} is no longer the Main group")
