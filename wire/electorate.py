"""Who must approve a request: counted by the coordinator, and by every node again (R9, R12, R21).

KeyGen, Import: every target holder. KeyGenFromKeyGroup, Recovery, Reshare: enough source holders and every
target holder. Refresh: every member. RoleChange: enough holders of the Main group and of the promoted group.
PolicyChange, Erase: enough holders of the Main group. Sign, Export: enough holders of the group whose shares
are used; for an Export, a PolicyChange that could lower it, and a Sign that pays much, the policy has numbers
of their own.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from wire.intent import ERASE, EXPORT, POLICY_CHANGE, REFRESH, ROLE_CHANGE, SIGN, Intent
from wire.manifest import Manifest
from wire.payloads import Reading
from wire.policy import VaultPolicy
from wire.software import version_of

SOURCE, TARGET = "source", "target"
# The first release that decodes transactions as this one does.
DECODING_SINCE = "0.3.0"


@dataclass(frozen=True)
class Vote:
    """One vote that must be won: `needed` of `node_ids` approve. side: SOURCE or TARGET."""

    side: str
    node_ids: tuple[str, ...]
    needed: int

    @property
    def unanimous(self) -> bool:
        return self.needed == len(self.node_ids)

    def counted(self, approved: Collection[str]) -> tuple[str, ...]:
        return tuple(node_id for node_id in self.node_ids if node_id in approved)

    def won(self, approved: Collection[str]) -> bool:
        return len(self.counted(approved)) >= self.needed


def votes(intent: Intent, manifest: Manifest, policy: VaultPolicy) -> tuple[Vote, ...]:
    """All votes of a request; manifest: the target group's."""
    everyone = Vote(TARGET, manifest.node_ids, manifest.participants)
    if intent.source is None or intent.type == REFRESH:
        return (everyone,)
    needed = of_source(
        intent.type,
        intent.source.threshold,
        intent.source.participants,
        policy,
        intent.readings,
        intent.min_software,
    )
    source = Vote(SOURCE, intent.eligible, needed)
    if intent.type in (POLICY_CHANGE, SIGN, EXPORT, ERASE):
        return (source,)
    if intent.type == ROLE_CHANGE:
        return (source, Vote(TARGET, manifest.node_ids, manifest.threshold))  # R16
    return (source, everyone)


def of_source(
    type: str,
    threshold: int,
    holders: int,
    policy: VaultPolicy,
    signed: Iterable[Reading],
    min_software: str = DECODING_SINCE,
) -> int:
    """How many source holders must approve. threshold, holders: of the source group; signed: by a Sign.

    Where older nodes may take part, their count of the spending tier must be met too. The current count
    always applies, so a low `min_software` can only raise the number.
    """
    current, legacy = tier_approvals(policy, tuple(signed))  # R35
    if version_of(min_software) >= version_of(DECODING_SINCE):
        legacy = 0
    # Never fewer than the protocol needs, whatever a policy says.
    return max(threshold, policy.approvals(type, holders), current, legacy)


def tier_approvals(policy: VaultPolicy, signed: Sequence[Reading]) -> tuple[int, int]:
    """Return the approvals that the spending tiers require by the current decoding, and by that of 0.2.0."""
    return (
        policy.approvals_to_pay(effect for each in signed for effect in each.effects),
        policy.approvals_to_pay(effect for each in signed for effect in each.legacy_effects),
    )


def voters(all_votes: tuple[Vote, ...]) -> tuple[str, ...]:
    """Everybody who has a vote, each once, source holders first."""
    return tuple(dict.fromkeys(node_id for vote in all_votes for node_id in vote.node_ids))
