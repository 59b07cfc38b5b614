"""A vault's policy in plain words, for its "Policy" tab."""

from collections import defaultdict
from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.utils.text import get_text_list

from chains.amounts import format_amounts
from chains.evm_networks import labelled_name
from tss.reports.labels import label_for
from vaults.approvers import VotingPasskeys
from vaults.models import Group, GroupType, Vault
from vaults.selectors import signing_groups
from wire.intents.intent import EXPORT, POLICY_CHANGE, REQUEST_TYPES, SIGN
from wire.policy.required_approvals import source_approvals_needed
from wire.policy.vault_policy import CREATORS, VaultPolicy
from wire.summaries.policy_changes import CREATOR_LABELS, describe_approver, format_duration

# The tab shows this many recipients. The address book's own page has all of them.
_RECIPIENT_ROWS = 5


def context(vault: Vault, policy: VaultPolicy, groups: Sequence[Group]) -> dict[str, Any]:
    """Return the tab's template context. `groups` are the vault's groups that are in use."""
    main = next((group for group in groups if group.type == GroupType.MAIN), None)

    def approvals(type: str, group: Group) -> int:
        return source_approvals_needed(type, group.threshold, group.participants, policy, ())

    book, able = policy.book, VotingPasskeys(vault.organisation_id).list_able(policy.approvers)
    return {
        "policy": policy,
        "policy_hash": policy.hash().hex(),
        "main": main,
        "signing_groups": [(each, approvals(SIGN, each)) for each in signing_groups(groups)],
        "change_approvals": main and approvals(POLICY_CHANGE, main),
        "export_approvals": main and EXPORT in policy.creators and approvals(EXPORT, main),
        "lifetime": format_duration(policy.request_lifetime),
        "grace": format_duration(policy.erase_grace) if policy.erase_grace else "",
        "payers": _describe_creators(policy, SIGN),
        "permissions": _list_permissions(policy),
        "tiers": [
            (format_amounts(tier.above, "or"), tier.approvals, tier.outside_approvals)
            for tier in sorted(policy.spending, key=lambda tier: (tier.outside_approvals, tier.approvals))
        ],
        "approvers": [
            (each.name, describe_approver(each)[1], UUID(each.id) in able) for each in policy.approvers
        ],
        "calls": [call.description for call in policy.calls],
        "recipient_count": len(book.payees),
        "recipients": [(each, labelled_name(each.chain)) for each in book.payees[:_RECIPIENT_ROWS]],
        "contract_count": len(book.contracts),
        "tokens": [f"{token.symbol} on {labelled_name(token.chain)}" for token in book.tokens],
    }


def _describe_creators(policy: VaultPolicy, type: str) -> str:
    """Return who may create requests of this type, such as "administrators and operators", or "nobody"."""
    names = [CREATOR_LABELS[each] for each in CREATORS if each in policy.creators.get(type, ())]
    return get_text_list(names, "and") or "nobody"


def _list_permissions(policy: VaultPolicy) -> list[tuple[str, list[str]]]:
    """Return each set of creators with the request types that exactly this set may create."""
    types = defaultdict(list)
    for type in REQUEST_TYPES:
        types[_describe_creators(policy, type)].append("Pay or sign" if type == SIGN else label_for(type))
    return list(types.items())
