"""Everything that a node knows about a request at one moment: the input of `signers/checks/verdict.py`."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from signers.checks import decision_facts, request_warnings
from signers.checks.checked_request import CheckedRequest
from signers.checks.description_context import load_context
from signers.checks.governance import acceptances, approvals, outside_approvals, pending_restrictions
from signers.checks.governance.freeze_checks import list_binding_freezes, load_not_frozen_times
from signers.checks.governance.outside_approvals import OutsideCount
from signers.checks.governance.pending_restrictions import PendingState
from signers.checks.governance.seen_policies import load_seen_book
from signers.checks.governance.vote_counting import Exclusions
from signers.checks.history.main_set import MainSet
from signers.checks.history.removed_holders import list_removed_since_approval
from signers.checks.holders.roster_warnings import list_returning_nodes, list_roster_warnings
from signers.checks.payments import gap_fillers, lost_totals, payment_memory
from signers.checks.payments.repetition_rules import Repetition
from signers.checks.payments.requesters import VerifiedRequester
from signers.checks.payments.sweeps import load_daily_gas
from signers.checks.rules.local_policy import LocalPolicy
from signers.checks.rules.rule_input import RuleInput
from signers.checks.signing_ability import find_proving_obstacle, find_signing_obstacle
from signers.errors import RefusalError
from signers.store.backup_records import PASSWORD_STATE, UNCONFIRMED
from signers.store.engine.encryption import DataKey
from signers.store.store import RECORDS_LOST_AT, NodeStore
from signers.store.tables.anchors import holders_of
from signers.store.tables.history import HistoryStatus
from signers.store.tables.shares import Quarantine
from wire.holders.holder_card import HolderCard
from wire.policy.address_book import AddressBook
from wire.policy.required_approvals import outside_approvals_needed
from wire.summaries.documents import VaultContext
from wire.votes.freeze import SignedFreeze


@dataclass(frozen=True)
class NodeSnapshot:
    """The holder's rules and the node's records, as far as they concern one request.

    Times are in Unix milliseconds. Two things are too costly to read for every automatic signature, and are
    functions: the warnings, and the single payments in `rule_input`, which only date a refusal.
    """

    now: int
    rules: LocalPolicy
    card: HolderCard
    # The request: when the node stored it, the state in which it ended for good, and the origin of this
    # node's decision on it. The last two are "" if there is none.
    first_seen: int
    final_state: str
    origin: str
    exclusions: Exclusions
    # The vault. The first two are empty before it has a key. `main` is the threshold and the holders of its
    # Main group, if the request replaces one of them in another group.
    policy_hash: bytes
    main_group_id: str
    source_retired: bool
    freezes: Sequence[SignedFreeze]
    quarantine: Quarantine | None
    pending: Sequence[PendingState]
    context: VaultContext
    main: tuple[int, frozenset[str]] | None
    # The payments. `decided_payment` is the `doubt` of `repetition_rules.assess_payment`.
    rule_input: RuleInput
    decided_payment: str
    restored: bool
    load_warnings: Callable[[], Sequence[str]]
    # This is false if the request's description had to be shortened for the holder's notification channel.
    fits_notification: bool = True
    # This is true if the request creates shares, and the holder has yet to write down the backup password.
    lacks_backup_password: bool = False
    # This says when each node in the rules' `not_frozen_by` last knew no freeze of the vault.
    not_frozen_at: Mapping[str, int] = field(default_factory=dict)
    # This returns whether the holder has waived a refusal of the request with `changes accept`.
    is_waived: Callable[[str], bool] = lambda _: False
    # This is None unless the vault has a proved history.
    history: HistoryStatus | None = None
    # These are the request's receivers of whose removal the node has learned since its holder approved.
    removed_receivers: Sequence[str] = ()
    # These receivers have held a share of the vault, and prove none. The values are their names.
    returning: Mapping[str, str] = field(default_factory=dict)
    automatic_refreshes: int = 0
    # These are the nodes that the holder has unpinned, if the request gives shares or the key to anybody.
    unpinned: frozenset[str] = frozenset()
    # This says why the node could not sign, or prove its share in an outside approval. It is None for an
    # attempt, which opens the share itself.
    signing_obstacle: RefusalError | None = None
    # This is the part of the address book that rules may use, or None if they may use all of it.
    seen_book: AddressBook | None = None
    # These are a payment's outside approvals under its policy and each pending one, if any requires them.
    outside: Sequence[OutsideCount] = ()
    # These are the equal payments beside such a payment that no Main holder has confirmed as different ones.
    repetitions: Sequence[Repetition] = ()
    # This is the time of the node's latest restore, or 0.
    restored_at: int = 0
    # This is true while the node does not know what it has signed for the vault in the last 24 hours.
    lacks_totals: bool = False


def take_snapshot(
    store: NodeStore,
    data_key: DataKey,
    request: CheckedRequest,
    rules: LocalPolicy,
    main_set: MainSet | None = None,
) -> NodeSnapshot:
    """Read what the node knows about a request. Raises RefusalError, or NodeError `clock_behind`.

    Without `main_set`, no Main holder's outside approval counts.
    """
    intent, digest, vault_id = request.intent, request.digest.hex(), request.intent.vault_id
    now, card, record = store.now(), store.card(), store.requests.get(digest)
    stored = store.anchors.get(vault_id, data_key)
    main = None
    if intent.replaces and stored and stored.anchor.main_group_id != intent.target.group_id:
        certificate = store.anchors.newest_certificate(stored.anchor.main_group_id)
        if certificate is not None and any(each.old in holders_of(certificate) for each in intent.replaces):
            main = certificate.statement.context.threshold, frozenset(holders_of(certificate))
    pending = pending_restrictions.load_pending_states(store, intent) if request.voter else ()
    outside = outside_approvals.count_stored(store, request, pending, main_set)
    payment = payment_memory.examine(store, intent, now, in_full=bool(outside))
    if request.is_outside(card.node_id):
        obstacle = find_proving_obstacle(store, main_set)
    else:
        obstacle = None if request.attempt else find_signing_obstacle(store, intent)
    return NodeSnapshot(
        now=now,
        rules=rules,
        card=card,
        # A request that was stored without valid documents was never shown to the holder.
        first_seen=record.received_at if record and record.manifest else now,
        final_state=store.request_ids.final_state(digest),
        origin=store.requests.decision_origin(digest, card.node_id),
        exclusions=approvals.load_exclusions(store, intent),
        policy_hash=stored.anchor.policy_hash if stored else b"",
        main_group_id=stored.anchor.main_group_id if stored else "",
        source_retired=bool(intent.source and store.anchors.is_out_of_use(vault_id, intent.source.group_id))
        and not acceptances.may_use_ended_source(store, intent),
        freezes=list_binding_freezes(store, intent),
        quarantine=store.shares.quarantine(vault_id),
        pending=pending,
        outside=outside,
        repetitions=outside_approvals.keep_unconfirmed(store, request, outside[0], payment.repetitions)
        if outside
        else (),
        restored_at=int(store.setting(RECORDS_LOST_AT) or 0),
        lacks_totals=intent.sign is not None and bool(lost_totals.find_unknown_until(store, vault_id, now)),
        context=load_context(store, intent),
        main=main,
        rule_input=_load_rule_input(store, request, rules, payment.requester, now),
        decided_payment=payment.doubt,
        seen_book=load_seen_book(store, vault_id, request.policy.book)
        if intent.sign and not rules.demo
        else None,
        restored=request_warnings.is_restored(store, now),
        load_warnings=lambda: [
            *request_warnings.list_warnings(store, intent, request.policy.book),
            *list_roster_warnings(store, intent, request.manifest),
        ],
        lacks_backup_password=intent.makes_shares and store.setting(PASSWORD_STATE) == UNCONFIRMED,
        signing_obstacle=obstacle,
        not_frozen_at=load_not_frozen_times(store, intent, rules),
        returning=list_returning_nodes(store, intent, request.manifest),
        automatic_refreshes=decision_facts.count_automatic_refreshes(store, intent, now),
        is_waived=partial(acceptances.is_waived, store, intent),
        unpinned=store.pins.removed() if intent.makes_shares or intent.export else frozenset(),
        history=store.history.status(vault_id),
        removed_receivers=list_removed_since_approval(store, intent, request.manifest)
        if intent.history
        else (),
    )


def _load_rule_input(
    store: NodeStore, request: CheckedRequest, rules: LocalPolicy, requester: VerifiedRequester, now: int
) -> RuleInput:
    """Collect the facts about a request that the local rules are matched against."""
    intent, digest, card = request.intent, request.digest.hex(), store.card()
    decision = store.requests.own_decision(digest, card.node_id)
    spent = []
    if intent.sign is not None and any(rule.per_day is not None or rule.fees_per_day for rule in rules.rules):
        keys = {key for each in RuleInput(intent).slots for key in each}
        spent = store.payments.sum_last_24_hours(intent.vault_id, now, digest, keys)
    return RuleInput(
        intent,
        request.policy.book,
        now,
        decision.time if decision else 0,
        partial(store.payments.last_24_hours, intent.vault_id, now, digest),
        requester,
        gap_fillers.load_nonce_history(store, intent),
        card.kind == "service",
        spent=spent,
        daily_gas=load_daily_gas(store, intent, now),
        needs_outside_approvals=outside_approvals_needed(intent, request.policy) > 0,
    )
