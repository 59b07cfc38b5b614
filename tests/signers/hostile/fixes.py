"""Fixes of past faults. With any one of them taken out, the search must find the fault by itself."""

from unittest.mock import patch

from chains.evm_networks import EvmNetwork
from signers.checks import decision_facts, request_warnings, verdict
from signers.checks.governance import freeze_checks, pending_restrictions
from signers.checks.payments import requesters, sweeps
from signers.checks.request_checks import RequestChecks
from signers.checks.rules.local_policy import LocalPolicy
from signers.checks.rules.spending_limits import SpendingLimits
from signers.checks.share_sets import erase_checks, source_and_target
from signers.checks.unproved import governance_changes
from signers.checks.unproved.governance_changes import VaultChanges
from signers.store.tables.anchors import AnchorStore
from signers.store.tables.pins import PinStore
from signers.store.tables.request_ids import RequestIdBindings
from signers.store.tables.signed_requests import SignedRequestStore
from signers.store.tables.unique_names import TakenNames
from signers.workflow.history.policy_sync import PolicySync
from signers.workflow.holders.pairing import PairingRun
from wire.policy.address_book import AddressBook
from wire.signing import signed_request
from wire.signing.bitcoin_request import BitcoinTransferRequest
from wire.signing.sweep_request import SweepRequest
from wire.votes.not_frozen import NotFrozen

_bind, _confirm = SignedRequestStore.bind, RequestChecks.confirm


def _returns(value):
    return lambda *arguments, **options: value


def _bind_as_paid(self, record, request_id, *, paid=True):
    _bind(self, record, request_id, paid=True)


def _confirm_under_the_old_policy(self, *arguments):
    with patch.object(pending_restrictions, "rules_after_changes", _returns([])):
        _confirm(self, *arguments)


def _is_abandoned_by_anybody(self, session):
    return bool(self._store.statements.abandoned_by(session.session_id))


def _fetch_any_anchor(self):
    return None if self.vouches else self._node.fetch_anchor(self.proposal.vault_id)


# For each fix: the attributes that take it out, and the kind of violation that has to follow.
FIXES = {
    "pending changes": ([(pending_restrictions, "restricting", _returns(()))], "pending_change"),
    "closed requests": ([(RequestIdBindings, "final_state", _returns(""))], "closed"),
    "retired Main": (
        [
            (AnchorStore, "retire_group", _returns(None)),
            (source_and_target, "_is_former_main", _returns(False)),
        ],
        "retired",
    ),
    "fee limit": ([(SpendingLimits, "allows_fee", _returns(True))], "fee"),
    "new coins in older rules": ([(AddressBook, "as_of", lambda book, version: book)], "other_coin"),
    "test coins": ([(EvmNetwork, "symbol", property(lambda network: network.coin))], "other_coin"),
    "payments approved by hand": ([(decision_facts, "explain_decided_payment", _returns(""))], "paid_twice"),
    "veto after a cancellation": ([(SignedRequestStore, "bind", _bind_as_paid)], "vetoed_transfer"),
    "pending daily limit": ([(RequestChecks, "confirm", _confirm_under_the_old_policy)], "pending_per_day"),
    "pending names": ([(request_warnings, "_warn_of_changed_names", _returns(()))], "remote_approval"),
    "promotion of an erased group": (
        [(module, "check_not_erased", _returns(None)) for module in (erase_checks, governance_changes)],
        "erased_main",
    ),
    "false abandonment": ([(PolicySync, "_is_abandoned", _is_abandoned_by_anybody)], "not_in_force"),
    "pairing commitments": ([(PairingRun, "_check_openings", _returns(None))], "chosen_code"),
    "pairing limit": ([(PairingRun, "_check_run_limit", _returns([]))], "unlimited_runs"),
    "pairing of unpinned nodes": ([(PinStore, "removed", _returns(frozenset()))], "false_pin"),
    "pairing names": ([(TakenNames, "__contains__", _returns(False))], "same_name"),
    "pairing anchor": ([(PairingRun, "_fetch_new_anchor", _fetch_any_anchor)], "false_anchor"),
    "silent nodes": ([(verdict, "_find_silent_nodes", _returns(()))], "withheld_freeze"),
    "silence when frozen": ([(freeze_checks, "can_state_not_frozen", _returns(True))], "withheld_freeze"),
    "forged statements": ([(NotFrozen, "is_signed_by_holder", _returns(True))], "withheld_freeze"),
    "sweep terms": ([(SweepRequest, "check_intent", _returns(None))], "sweep_terms"),
    "sweep steps": ([(requesters, "explain_sweep_conflict", _returns(""))], "swept_twice"),
    "sweep total": ([(requesters, "explain_sweep_conflict", _returns(""))], "sweep_gas"),
    "sweep top-ups": ([(sweeps, "record_signed", _returns(None))], "gas_per_address"),
    "sweep recipients": ([(SpendingLimits, "collects", _returns(True))], "not_a_sweep"),
    "Cobo's wallet": ([(signed_request, "_check_cobo_source", _returns(None))], "no_requester"),
    "Cobo's terms": ([(signed_request, "_check_cobo_order", _returns(("", "")))], "no_requester"),
    "Cobo's opt-in": ([(SpendingLimits, "lists_requester", _returns(True))], "no_opt_in"),
    "Bitcoin's terms": ([(BitcoinTransferRequest, "check_spend", _returns(None))], "bitcoin_terms"),
    "Bitcoin's anchor": ([(signed_request, "_transfer_hash", _returns("same"))], "other_anchor"),
    "Bitcoin's cancellations": ([(requesters, "_cancels_other_coins", _returns(False))], "cancels_another"),
    "Bitcoin's opt-in": ([(LocalPolicy, "view", lambda self, request: request)], "bitcoin_version"),
    "daily fees": ([(SpendingLimits, "overhead_limit", _returns(None))], "fees_per_day"),
    "rate of Refreshes": ([(decision_facts, "count_automatic_refreshes", _returns(0))], "refresh_rate"),
    "returning nodes": ([(verdict, "_check_returning_nodes", _returns(None))], "returning_nodes"),
    "unproved first keys": ([(LocalPolicy, "makes_unproved_keys", True)], "unproved_key"),
    "lockout": ([(verdict, "_check_no_lockout", _returns(None))], "cannot_change_policy"),
    "roster before change": (
        [(VaultChanges, "_is_confirmed", _returns(False)), (governance_changes, "holders_of", _returns({}))],
        "cannot_sign",
    ),
}
