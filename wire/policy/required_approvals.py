"""The approvals that each type of request needs (R9, R12, R21).

The coordinator counts the approvals, and every node counts them again.

* KeyGen and Import need every target holder.
* KeyGenFromKeyGroup, Recovery and Reshare need enough source holders and every target holder.
* Refresh needs every holder of the group.
* RoleChange needs enough holders of the Main group and of the promoted group.
* PolicyChange and Erase need enough holders of the Main group.
* Sign and Export need enough holders of the group whose shares are used.

The policy has separate numbers for an Export, for a Sign above a spending tier, and for a PolicyChange, which
could lower those numbers. A tier can also require people outside the group (`wire/votes/outside_votes.py`).
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

from wire.codec.fields import WireError
from wire.holders.manifest import Manifest
from wire.intents.intent import (
    EASED_SWITCH_SINCE,
    ERASE,
    EXPORT,
    POLICY_CHANGE,
    REFRESH,
    RESHARE,
    ROLE_CHANGE,
    SIGN,
    Intent,
)
from wire.intents.payloads import DecodedPayload
from wire.policy.vault_policy import VaultPolicy
from wire.software_version import parse_version

SOURCE, TARGET, OUTSIDE = "source", "target", "outside"


@dataclass(frozen=True)
class RequiredVote:
    """A vote that a request must win: `needed` of the holders `node_ids` must approve.

    `side` is `SOURCE`, `TARGET` or `OUTSIDE`.
    """

    side: str
    node_ids: tuple[str, ...]
    needed: int

    @property
    def unanimous(self) -> bool:
        return self.needed == len(self.node_ids)

    def approvers(self, approved: Collection[str]) -> tuple[str, ...]:
        """Return the node ids in `approved` that count in this vote."""
        return tuple(node_id for node_id in self.node_ids if node_id in approved)

    def is_won(self, approved: Collection[str]) -> bool:
        return len(self.approvers(approved)) >= self.needed


def required_votes(intent: Intent, manifest: Manifest, policy: VaultPolicy) -> tuple[RequiredVote, ...]:
    """Return all votes that a request must win. `manifest` is the manifest of the target group."""
    everyone = RequiredVote(TARGET, manifest.node_ids, manifest.participants)
    if intent.source is None or intent.type == REFRESH:
        return (everyone,)
    needed = source_approvals_needed(
        find_counted_type(intent, policy),
        intent.source.threshold,
        intent.source.participants,
        policy,
        intent.decoded_payloads,
    )
    if is_capped(intent.type, intent.source.role, is_proved=intent.history is not None):
        needed = min(needed, max(len(intent.eligible), intent.source.threshold))
    needed = max(needed, intent.history.approvals) if intent.history else needed
    if intent.history and intent.is_switch:
        # The holders in `repairs` approve without a share proof, so t others must give one.
        needed = max(needed, intent.source.threshold + len(intent.history.repairs))
    source = RequiredVote(SOURCE, intent.eligible, needed)
    if intent.type in (POLICY_CHANGE, SIGN, EXPORT, ERASE):
        return (source,)
    if intent.type == ROLE_CHANGE:
        # R16: only the approvers refuse a withheld Erase of the group, and a service signer may not.
        people = tuple(each.node_id for each in manifest.holders if each.kind != "service")
        voters = people if intent.history and len(people) >= manifest.threshold else manifest.node_ids
        return (source, RequiredVote(TARGET, voters, manifest.threshold))
    return (source, everyone)


def is_capped(type: str, role: str, *, is_proved: bool) -> bool:
    """Return whether all eligible holders of a source group are enough, whatever the policy says.

    A withheld policy can meet a group that has shrunk since, and these requests are then the only way out.
    Nodes check that no person is left out of the eligible holders.
    """
    return type == POLICY_CHANGE or (is_proved and role == "recovery")


def keeps_policy(intent: Intent, policy: VaultPolicy) -> bool:
    """Return whether a PolicyChange changes no rule, as when it only lifts a freeze."""
    successor = replace(policy, predecessor=policy.hash())
    return (intent.policy_hash, intent.new_policy_hash) == (policy.hash(), successor.hash())


def is_plain_switch(intent: Intent, policy: VaultPolicy) -> bool:
    """Return whether a request switches to a proved history, changes no rule and lifts no freeze."""
    return intent.is_switch and intent.names_freezes and not intent.lifts and keeps_policy(intent, policy)


def find_requested_type(intent: Intent, policy: VaultPolicy) -> str:
    """Return the type whose `creators` may request this. Even a fixed policy allows a switch."""
    is_fixed = not policy.creators.get(POLICY_CHANGE) and intent.rule_type == POLICY_CHANGE
    return RESHARE if is_fixed and is_plain_switch(intent, policy) else intent.rule_type


def find_counted_type(intent: Intent, policy: VaultPolicy) -> str:
    """Return the request type whose number of approvals applies.

    A conflict or an unproved history forbids the Reshare that would replace a missing voter. So a settlement
    or a switch that changes no rule and lifts no freeze needs only the approvals of a Reshare.
    """
    if is_plain_switch(intent, policy):
        is_eased = parse_version(intent.min_software) >= parse_version(EASED_SWITCH_SINCE)
        return RESHARE if is_eased else intent.type
    is_settlement = intent.history and intent.history.settles and intent.names_freezes
    return RESHARE if is_settlement and not intent.lifts and keeps_policy(intent, policy) else intent.type


def source_approvals_needed(
    type: str,
    threshold: int,
    holders: int,
    policy: VaultPolicy,
    payloads: Iterable[DecodedPayload],
) -> int:
    """Return how many source holders must approve a request of this type.

    `threshold` and `holders` are t and n of the source group, and `payloads` is what a Sign request signs.
    """
    tiers = policy.list_exceeded_tiers(effect for payload in payloads for effect in payload.effects)  # R35
    # The result is never below the protocol's threshold, whatever the policy says.
    return max(threshold, policy.approvals_for(type, holders), *(tier.approvals for tier in tiers))


def outside_approvals_needed(intent: Intent, policy: VaultPolicy) -> int:
    """Return how many people outside the group that signs must approve a request (R42)."""
    if intent.sign is None or not policy.outside_approvals:
        return 0
    tiers = policy.list_exceeded_tiers(effect for each in intent.decoded_payloads for effect in each.effects)
    return max((tier.outside_approvals for tier in tiers), default=0)


def all_voters(all_votes: tuple[RequiredVote, ...]) -> tuple[str, ...]:
    """Return the node ids of all voters without duplicates, source holders first."""
    return tuple(dict.fromkeys(node_id for vote in all_votes for node_id in vote.node_ids))


def check_enough_holders(policy: VaultPolicy, holders: int, threshold: int = 0) -> None:
    """Raise `WireError` if a Main or Recovery group with this many voters could never approve a request."""
    if (needed := max(threshold, policy.required_approvals)) > holders:
        raise WireError(
            "policy.required_approvals",
            f"the vault policy requires {needed} approvals, but the group would have only {holders} holders"
            " who can vote, so it could never approve a request",
        )


def check_can_be_changed(policy: VaultPolicy) -> None:
    """Raise `WireError` if nobody may request a PolicyChange, which also is the only way to lift a freeze."""
    if not policy.creators.get(POLICY_CHANGE):
        raise WireError(
            f"policy.creators.{POLICY_CHANGE}",
            "must name at least one role, or the vault policy could never be changed again",
        )
