"""The approvals of a payment by people outside the group that signs it (R42).

The node stores each validly signed vote when it arrives. Every verdict verifies the stored approvals again,
because the policy or the Main group may have changed since.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from signers.checks.checked_request import CheckedRequest
from signers.checks.governance import approvals, vote_counting
from signers.checks.governance.pending_restrictions import PendingState
from signers.checks.governance.seen_policies import list_unread_approvers
from signers.checks.governance.vote_counting import PresentedDecisions
from signers.checks.history.main_set import MainSet
from signers.checks.payments.repetition_rules import Repetition
from signers.checks.rules.local_policy import LocalRule
from signers.errors import RefusalError
from signers.store.store import NodeStore
from signers.store.tables.pending_changes import PendingChange
from signers.store.tables.requests import PEER
from wire.intents.intent import Intent
from wire.policy.required_approvals import outside_approvals_needed
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE
from wire.votes.outside_votes import OutsideVoters, was_warned_of
from wire.votes.vote_checks import verify_passkey_for_intent
from wire.votes.webauthn_assertion import PasskeyError


@dataclass(frozen=True)
class OutsideCount:
    """A payment's outside approvals under the current policy, or under that of a pending `change`.

    The policy's tiers need `needed` of them. `approved` has the ids that count, and `unread` those of the
    listed approvers whom this node's holder has not seen. `threshold` is that of the Main group, or 0 if the
    node does not know that group's roster.
    """

    voters: OutsideVoters
    needed: int
    approved: tuple[str, ...]
    unread: frozenset[str]
    change: PendingChange | None
    threshold: int

    @property
    def is_met(self) -> bool:
        return len(self.approved) >= self.needed

    def check(self) -> None:
        """Raise RefusalError missing_approval unless the tiers have their approvals."""
        if not self.is_met:
            raise RefusalError(
                "missing_approval",
                f"{self.needed} people outside the group that signs must approve this payment, but this node"
                f" has verified only {len(self.approved)} such approvals",
            )

    def explain_shortfall(self, rule: LocalRule) -> str:
        """Return why a rule has too few approvals, or "" if it has enough."""
        if not (number := rule.outside_approvals):
            return ""
        # Fewer than t holders do not have the key, and must not get its power from a rule.
        needed = number if rule.names_recipients else max(number, self.threshold)
        listed = {*self.approved} - self.voters.holders.keys()
        ignored = listed & self.unread if rule.counts_passkeys else listed
        if (counted := len(self.approved) - len(ignored)) >= needed:
            return ""
        text = f"your rule needs {needed} outside approvals and has {counted}"
        if needed > number:
            text += ". It names no recipients, so it needs as many Main holders as their threshold"
        why = "you have not read their entries in the vault's policy"
        if not rule.counts_passkeys:
            why = "a passkey counts only in a rule with named recipients, `most` and `per_day`"
        names = ", ".join(sorted(self.voters.approvers[each].name for each in ignored))
        return text + (names and f". It does not count {names}, because {why}")


def count_stored(
    store: NodeStore, request: CheckedRequest, pending: Sequence[PendingState], main: MainSet | None
) -> list[OutsideCount]:
    """Return a payment's count under its own policy, and then under each pending one.

    The list is empty if none of them requires outside approvals for it.
    """
    intent, digest = request.intent, request.digest.hex()
    policies = [(None, request.policy), *((change, policy) for change, policy in pending if policy)]
    if not any(numbers := [outside_approvals_needed(intent, policy) for _, policy in policies]):
        return []
    # A RoleChange that this node has approved may have ended the Main group.
    main = main if all(policy for _, policy in pending) else None
    stored = _load_stored(store, digest)
    vetoed = {veto.node_id for veto in store.vetoes(digest)}
    gone = store.anchors.revoked(intent.vault_id) | store.pins.removed() | vetoed

    def count(change: PendingChange | None, policy: VaultPolicy, needed: int) -> OutsideCount:
        voters = OutsideVoters.of(policy, request.manifest, main.roster if main else None)
        valid = _keep_valid_approvals(stored, intent, voters, main)
        holders = vote_counting.find_valid_approvers(valid, intent, request.digest, voters.holders)
        holders = holders if main and main.accepts(holders) else frozenset()
        listed = {vote.node_id for vote in valid.by_passkey} & voters.approvers.keys()
        unread = frozenset(each.id for each in list_unread_approvers(store, policy))
        approved = voters.count((holders | listed) - gone)
        return OutsideCount(voters, needed, approved, unread, change, main.roster.threshold if main else 0)

    return [count(*each, needed) for each, needed in zip(policies, numbers, strict=True)]


def keep_unconfirmed(
    store: NodeStore, request: CheckedRequest, count: OutsideCount, repeated: Iterable[Repetition]
) -> list[Repetition]:
    """Return those of the equal payments that no Main holder has approved beside this one, after a warning.

    A holder's node warns at the second of the two approvals, which can be that of either request.
    """

    def was_warned(of: bytes, approving: bytes) -> bool:
        decisions = (each for each in store.requests.decisions(approving.hex()) if each.decision == APPROVE)
        return any(each.node_id in count.approved and was_warned_of(each, of) for each in decisions)

    def is_confirmed(other: bytes) -> bool:
        return was_warned(other, request.digest) or was_warned(request.digest, other)

    return [each for each in repeated if not is_confirmed(each.digest)]


def store_votes(
    store: NodeStore, request: CheckedRequest, presented: PresentedDecisions, main: MainSet | None
) -> bool:
    """Store the decisions that outside voters have validly signed, and return whether any was new."""
    intent, digest = request.intent, request.digest.hex()
    if not outside_approvals_needed(intent, request.policy):
        return False
    before = _load_stored(store, digest)
    voters = OutsideVoters.of(request.policy, request.manifest, main.roster if main else None)
    valid = _keep_valid_approvals(presented, intent, voters, main)
    for decision in valid.by_node:
        store.requests.add_decision(decision, PEER)
    for vote in valid.by_passkey:
        store.passkeys.save(vote)
    # A replaced node may be stolen, and must not stop payments.
    revoked = store.anchors.revoked(intent.vault_id)
    holders = {node_id: card for node_id, card in voters.holders.items() if node_id not in revoked}
    approvals.record_vetoes(
        store, holders, request.digest, presented.by_node, presented.by_passkey, voters.approvers
    )
    return _load_stored(store, digest) != before


def _load_stored(store: NodeStore, digest: str) -> PresentedDecisions:
    return PresentedDecisions(tuple(store.requests.decisions(digest)), tuple(store.passkeys.accepted(digest)))


def _keep_valid_approvals(
    presented: PresentedDecisions, intent: Intent, voters: OutsideVoters, main: MainSet | None
) -> PresentedDecisions:
    by_node, by_passkey = [], []
    for decision in (each for each in presented.by_node if each.decision == APPROVE):
        with suppress(RefusalError):
            vote_counting.check_approval(decision, intent, intent.digest(), voters.holders)
            by_node.append(decision)
    for vote in (each for each in presented.by_passkey if each.decision == APPROVE):
        with suppress(PasskeyError):
            verify_passkey_for_intent(vote, intent, intent.digest(), voters.everybody)
            by_passkey.append(vote)
    return PresentedDecisions(main.keep_proved(by_node) if main else (), tuple(by_passkey))
