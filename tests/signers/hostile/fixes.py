"""Fixes of past faults. With any one of them taken out, its theme must find the fault."""

from dataclasses import replace
from unittest.mock import patch

from chains.evm_networks import EvmNetwork
from signers.checks import decision_facts, intent_checks, node_snapshot, request_warnings, verdict
from signers.checks.checked_request import CheckedRequest
from signers.checks.governance import freeze_checks, pending_restrictions, policy_enforcement
from signers.checks.governance.outside_approvals import OutsideCount
from signers.checks.holders import pairing_checks
from signers.checks.payments import repetition_rules, sweeps
from signers.checks.request_checks import RequestChecks
from signers.checks.rules.local_policy import LocalPolicy
from signers.checks.rules.spending_limits import SpendingLimits
from signers.store.tables.pins import PinStore
from signers.store.tables.request_ids import RequestIdBindings
from signers.store.tables.requests import REFUSED
from signers.store.tables.signed_requests import SignedRequestRecord, SignedRequestStore
from signers.store.tables.unique_names import TakenNames
from signers.workflow.holders.pairing import PairingRun
from signers.workflow.requests import request_effect
from tests.signers.hostile.search import Fix
from wire.signing import signed_request
from wire.signing.bitcoin_request import BitcoinTransferRequest
from wire.signing.sweep_request import SweepRequest
from wire.summaries import changes
from wire.votes.not_frozen import NotFrozen

_bind, _confirm = SignedRequestStore.bind, RequestChecks.confirm
_store_votes, _explain_shortfall = RequestChecks.store_outside_votes, verdict._explain_shortfall
_MAIN_SET = "signers.checks.history.main_set"
_find_gaps = policy_enforcement.find_enforcement_gaps


def _returns(value):
    return lambda *arguments, **options: value


def _bind_as_paid(self, record, request_id, *, paid=True):
    _bind(self, record, request_id, paid=True)


def _confirm_under_the_old_policy(self, *arguments):
    with patch.object(pending_restrictions, "rules_after_changes", _returns([])):
        _confirm(self, *arguments)


def _fetch_any_anchor(self):
    return [] if self.vouches else [self._node.fetch_anchor(self.proposal.vault_id)]


def _store_votes_unless_refused(self, record, presented):
    return record.verdict != REFUSED and _store_votes(self, record, presented)


def _believe_any_api_key(request, known, rules):
    unsigned = [each for each in known.repetitions if not each.api_key]
    return _explain_shortfall(request, replace(known, repetitions=unsigned), rules)


_KNOWN_TOTALS = "signers.checks.payments.lost_totals.find_unknown_until", _returns(0)
_UNPROVED_STATEMENTS = "signers.workflow.history.not_frozen_exchange.is_statement_proved", _returns(True)

FIXES = {
    "pending changes": Fix(
        [(pending_restrictions, "restricting", _returns(()))], "pending_change", "pending changes"
    ),
    "closed requests": Fix(
        [(RequestIdBindings, "final_state", _returns(""))], "closed", "interrupted payments"
    ),
    "fee limit": Fix([(SpendingLimits, "allows_fee", _returns(True))], "fee", "pending changes"),
    "test coins": Fix(
        [(EvmNetwork, "symbol", property(lambda network: network.coin))], "other_coin", "networks"
    ),
    "payments approved by hand": Fix(
        [(repetition_rules, "_explain_approval", _returns(""))], "paid_twice", "transfers"
    ),
    "veto after a cancellation": Fix(
        [(SignedRequestStore, "bind", _bind_as_paid)], "vetoed_transfer", "transfers"
    ),
    "pending daily limit": Fix(
        [(RequestChecks, "confirm", _confirm_under_the_old_policy)], "pending_per_day", "pending changes"
    ),
    "pending names": Fix(
        [(request_warnings, "_warn_of_changed_names", _returns(()))], "remote_approval", "passkeys and codes"
    ),
    "pairing commitments": Fix([(PairingRun, "_check_openings", _returns(None))], "chosen_code", "pairing"),
    "pairing limit": Fix([(PairingRun, "_check_run_limit", _returns([]))], "unlimited_runs", "pairing"),
    "pairing of unpinned nodes": Fix([(PinStore, "removed", _returns(frozenset()))], "false_pin", "pairing"),
    "pairing names": Fix([(TakenNames, "__contains__", _returns(False))], "same_name", "pairing"),
    "pairing anchor": Fix([(PairingRun, "_fetch_new_anchors", _fetch_any_anchor)], "false_anchor", "pairing"),
    "vouching for every vault": Fix(
        [(pairing_checks, "can_vouch", _returns(True))], "false_anchor", "many vaults"
    ),
    "bulk effects": Fix([(request_effect, "_generalize", _returns(None))], "unseen_request", "many vaults"),
    "silent nodes": Fix([(verdict, "_find_silent_nodes", _returns(()))], "withheld_freeze", "emergency stop"),
    "silence when frozen": Fix(
        [(freeze_checks, "can_state_not_frozen", _returns(True))], "withheld_freeze", "emergency stop"
    ),
    "forged statements": Fix(
        [(NotFrozen, "is_signed_by_holder", _returns(True)), _UNPROVED_STATEMENTS],
        "withheld_freeze",
        "emergency stop",
    ),
    "proved statements": Fix([_UNPROVED_STATEMENTS], "withheld_freeze", "statements of former holders"),
    "proofs of further votes": Fix(
        [("signers.checks.governance.approvals.list_unproved", _returns(frozenset()))],
        "forged_votes",
        "former voters",
    ),
    "sweep terms": Fix([(SweepRequest, "check_intent", _returns(None))], "sweep_terms", "sweeps"),
    "sweep steps": Fix(
        [(repetition_rules, "_explain_sweep_conflict", _returns(""))], "swept_twice", "sweeps"
    ),
    "sweep total": Fix([(repetition_rules, "_explain_sweep_conflict", _returns(""))], "sweep_gas", "sweeps"),
    "sweep top-ups": Fix([(sweeps, "record_signed", _returns(None))], "gas_per_address", "sweeps"),
    "sweep recipients": Fix([(SpendingLimits, "collects", _returns(True))], "not_a_sweep", "sweeps"),
    "Cobo's wallet": Fix([(signed_request, "_check_cobo_source", _returns(None))], "no_requester", "cobo"),
    "Cobo's terms": Fix([(signed_request, "_check_cobo_order", _returns(("", "")))], "no_requester", "cobo"),
    "Cobo's opt-in": Fix([(SpendingLimits, "lists_requester", _returns(True))], "no_opt_in", "cobo"),
    "Bitcoin's terms": Fix(
        [(BitcoinTransferRequest, "check_spend", _returns(None))], "bitcoin_terms", "bitcoin"
    ),
    "Bitcoin's anchor": Fix(
        [(signed_request, "_transfer_hash", _returns("same"))], "other_anchor", "bitcoin"
    ),
    "Bitcoin's output ids": Fix(
        [(SignedRequestRecord, "split", lambda self: [self])], "other_anchor", "bitcoin"
    ),
    "Bitcoin's cancellations": Fix(
        [(repetition_rules, "_cancels_other_coins", _returns(False))], "cancels_another", "bitcoin"
    ),
    "outdated rules": Fix([(LocalPolicy, "is_outdated", False)], "outdated_rules", "outdated rules"),
    "daily fees": Fix([(SpendingLimits, "overhead_limit", _returns(None))], "fees_per_day", "version 6"),
    "rate of Refreshes": Fix(
        [(decision_facts, "count_automatic_refreshes", _returns(0))], "refresh_rate", "version 6"
    ),
    "returning nodes": Fix(
        [(verdict, "_check_returning_nodes", _returns(None))], "returning_nodes", "version 6"
    ),
    "unproved first keys": Fix(
        [(intent_checks, "check_is_proved", lambda intent: None)],
        "unproved_key",
        "version 6",
    ),
    "first policies": Fix(
        [(changes, "_list_first_policy_changes", _returns(()))], "unseen_policy", "version 7"
    ),
    "alarms of first policies": Fix(
        [(verdict, "list_changes", _returns(()))], "remote_first_policy", "version 7"
    ),
    "unread names": Fix([(verdict, "_uses_unread_entries", _returns(False))], "unread_name", "version 7"),
    "older orders": Fix(
        [(repetition_rules, "_explain_gap", _returns("")), _KNOWN_TOTALS], "order_before_records", "version 7"
    ),
    "disjoint quorums": Fix([(verdict, "_lacks_overlap", _returns(False))], "disjoint_quorums", "version 7"),
    "unlisted coins": Fix(
        [(SpendingLimits, "explain_psbt_refusal", _returns(""))], "unlisted_coin", "version 7"
    ),
    "outside approvals": Fix(
        [(OutsideCount, "check", _returns(None))], "too_few_outside_approvals", "outside approvals"
    ),
    "a rule's own number": Fix(
        [(OutsideCount, "explain_shortfall", _returns(""))], "rule_lacks_approvals", "outside approvals"
    ),
    "no rule approves from outside": Fix(
        [
            (CheckedRequest, "is_outside", _returns(False)),
            (node_snapshot, "find_signing_obstacle", _returns(None)),
        ],
        "outside_approval_by_rule",
        "outside approvals",
    ),
    "proofs of outside approvals": Fix(
        [(f"{_MAIN_SET}.MainSet.keep_proved", lambda self, approvals: tuple(approvals))],
        "former_holders",
        "former approvers",
    ),
    "later Main sets": Fix(
        [(f"{_MAIN_SET}._is_current", _returns(True))], "outdated_share", "outdated shares"
    ),
    "unpinned approvers": Fix(
        [(PinStore, "removed", _returns(frozenset()))], "unpinned_approver", "outside quorums"
    ),
    "the Main threshold": Fix(
        [(SpendingLimits, "names_recipients", True)], "below_threshold", "outside quorums"
    ),
    "repeated payments": Fix(
        [("signers.checks.governance.outside_approvals.keep_unconfirmed", _returns([]))],
        "repeated_payment",
        "repeated payments",
    ),
    "ids of unlisted keys": Fix(
        [(verdict, "_explain_shortfall", _believe_any_api_key)], "repeated_payment", "repeated payments"
    ),
    "disjoint quorums after approvals": Fix(
        [(SpendingLimits, "pays_once", SpendingLimits.lists_api_keys)],
        "repeated_by_another_quorum",
        "disjoint signers",
    ),
    "a holder's released total": Fix(
        [(RequestChecks, "_record_spending", _returns(None))], "outside_per_day", "waiting payments"
    ),
    "vetoes of waiting payments": Fix(
        [(RequestChecks, "store_outside_votes", _store_votes_unless_refused)],
        "forgotten_veto",
        "waiting payments",
    ),
    "totals after a restore": Fix(
        [_KNOWN_TOTALS],
        "forgotten_per_day",
        "restored limits",
    ),
    "lockout": Fix(
        [(verdict, "_check_no_lockout", _returns(None))], "cannot_change_policy", "changes and rosters"
    ),
}
