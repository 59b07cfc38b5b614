"""The approvals of a payment by people outside the group that signs it (R42).

The node stores each validly signed vote when it arrives. Every verdict verifies the stored approvals again,
because the policy or the Main group may have changed since.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from signers.checks.checked_request import CheckedRequest
from signers.checks.governance import approvals, vote_counting
from signers.checks.governance.pending_restrictions import PendingState
from signers.checks.governance.seen_policies import list_unread_approvers
from signers.checks.governance.vote_counting import PresentedDecisions
from signers.checks.rules.local_policy import LocalRule
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.pending_changes import PendingChange
from signers.store.tables.requests import PEER
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent
from wire.policy.required_approvals import outside_approvals_needed
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE
from wire.votes.outside_votes import OutsideVoters
from wire.votes.vote_checks import verify_passkey_for_intent
from wire.votes.webauthn_assertion import PasskeyError


@dataclass(frozen=True)
class OutsideCount:
    """A payment's outside approvals under the current policy, or under that of a pending `change`.

    The policy's tiers need `needed` of them. `approved` has the ids that count, and `unread` those of the
    listed approvers whom this node's holder has not seen.
    """

    voters: OutsideVoters
    needed: int
    approved: tuple[str, ...]
    unread: frozenset[str]
    change: PendingChange | None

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
        listed = {*self.approved} - self.voters.holders.keys()
        ignored = listed & self.unread if rule.counts_passkeys else listed
        if (counted := len(self.approved) - len(ignored)) >= (rule.outside_approvals or 0):
            return ""
        why = "you have not read their entries in the vault's policy"
        if not rule.counts_passkeys:
            why = "a passkey counts only in a rule with named recipients, `most` and `per_day`"
        names = ", ".join(sorted(self.voters.approvers[each].name for each in ignored))
        return f"your rule needs {rule.outside_approvals} outside approvals and has {counted}" + (
            names and f". It does not count {names}, because {why}"
        )


def count_stored(
    store: NodeStore, data_key: DataKey, request: CheckedRequest, pending: Sequence[PendingState]
) -> list[OutsideCount]:
    """Return a payment's count under its own policy, and then under each pending one.

    The list is empty if none of them requires outside approvals for it.
    """
    intent, digest = request.intent, request.digest.hex()
    policies = [(None, request.policy), *((change, policy) for change, policy in pending if policy)]
    if not any(numbers := [outside_approvals_needed(intent, policy) for _, policy in policies]):
        return []
    # A RoleChange that this node has approved may have ended the Main group.
    main = _load_main(store, data_key, intent) if all(policy for _, policy in pending) else None
    stored = _load_stored(store, request)
    gone = store.anchors.revoked(intent.vault_id) | {veto.node_id for veto in store.vetoes(digest)}

    def count(change: PendingChange | None, policy: VaultPolicy, needed: int) -> OutsideCount:
        voters = OutsideVoters.of(policy, request.manifest, main)
        valid = _keep_valid_approvals(stored, intent, voters)
        holders = vote_counting.find_valid_approvers(valid, intent, request.digest, voters.holders)
        listed = {vote.node_id for vote in valid.by_passkey} & voters.approvers.keys()
        unread = frozenset(each.id for each in list_unread_approvers(store, policy))
        return OutsideCount(voters, needed, voters.count((holders | listed) - gone), unread, change)

    return [count(*each, needed) for each, needed in zip(policies, numbers, strict=True)]


def store_votes(
    store: NodeStore, data_key: DataKey, request: CheckedRequest, presented: PresentedDecisions
) -> bool:
    """Store the decisions that outside voters have validly signed, and return whether any was new."""
    intent = request.intent
    if not outside_approvals_needed(intent, request.policy):
        return False
    before = _load_stored(store, request)
    voters = OutsideVoters.of(request.policy, request.manifest, _load_main(store, data_key, intent))
    valid = _keep_valid_approvals(presented, intent, voters)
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
    return _load_stored(store, request) != before


def _load_stored(store: NodeStore, request: CheckedRequest) -> PresentedDecisions:
    digest = request.digest.hex()
    return PresentedDecisions(tuple(store.requests.decisions(digest)), tuple(store.passkeys.accepted(digest)))


def _keep_valid_approvals(
    presented: PresentedDecisions, intent: Intent, voters: OutsideVoters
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
    return PresentedDecisions(tuple(by_node), tuple(by_passkey))


def _load_main(store: NodeStore, data_key: DataKey, intent: Intent) -> Manifest | None:
    """Return the roster of the Main group's newest share set, or None unless the history proves one."""
    anchors, vault_id = store.anchors, intent.vault_id
    status, group_id = (
        store.history.status(vault_id),
        anchors.require(vault_id, data_key).anchor.main_group_id,
    )
    newest = anchors.newest(group_id) if status and not status.conflict else None
    if not (certificate := newest and anchors.certificate(newest.certificate_hash, data_key, vault_id)):
        return None
    entries = (each for digest in store.history.digests(vault_id) for each in store.history.get([digest]))
    rosters = (Manifest.parse(each.manifest.encode()) for each in entries)
    certified = (certificate.statement.context.manifest_hash, group_id)
    return next((each for each in rosters if (each.hash(), each.group_id) == certified), None)
