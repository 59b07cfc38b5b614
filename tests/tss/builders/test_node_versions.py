"""Every request demands the previous release or a newer one of its voters' nodes."""

import json
from typing import Any

import pytest

from product import PREVIOUS_VERSION, VERSION
from tests.chains import call_builders
from tests.chains.evm_builders import PAYEE_TEXT
from tests.tss.request_helpers import intent, overwrite_policy, request_error
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator
from tss.reports.summaries import load_documents
from vaults.models import Node
from verifier import quorate_verify
from wire.summaries.changes import list_changes


def set_versions(coordinator: SimulatedCoordinator, *versions: str) -> None:
    for signer, version in zip(coordinator.signers, versions, strict=True):
        Node.objects.filter(pk=signer.node_id).update(software=version)


@pytest.mark.security
@pytest.mark.parametrize(
    "changes", [sign_params(), {"type": "Refresh"}, {"type": "PolicyChange", "policy": {"erase_grace": 1000}}]
)
@pytest.mark.parametrize(("setting", "demanded"), [("0.2.0", PREVIOUS_VERSION), (VERSION, VERSION)])
def test_min_software_can_raise_the_version_of_an_intent_but_not_lower_it(
    keyed, settings, changes, setting, demanded
):
    settings.QUORATE = settings.QUORATE | {"MIN_SOFTWARE": setting}
    assert intent(keyed.request(**changes)).min_software == demanded


@pytest.mark.core
def test_a_request_is_accepted_if_enough_nodes_have_the_previous_release(keyed: SimulatedCoordinator) -> None:
    set_versions(keyed, PREVIOUS_VERSION, "0.1.0", PREVIOUS_VERSION)
    assert intent(keyed.request(**sign_params())).min_software == PREVIOUS_VERSION


@pytest.mark.parametrize(
    ("changes", "versions", "old"),
    [
        (sign_params(), (VERSION, "0.6.0", ""), "Holder B (0.6.0), Holder C (unknown)"),
        # Every member has a vote.
        ({"type": "Refresh"}, (VERSION, "0.6.0", VERSION), "Holder B (0.6.0)"),
    ],
)
def test_a_request_with_too_few_upgraded_nodes_is_refused_and_names_the_old_ones(
    keyed: SimulatedCoordinator, changes: dict[str, Any], versions: tuple[str, ...], old: str
) -> None:
    set_versions(keyed, *versions)
    assert request_error(keyed, **changes).message == (
        f"software_too_old: This request needs node version {PREVIOUS_VERSION} or newer. "
        f"Upgrade the nodes of these holders: {old}."
    )


@pytest.mark.core
def test_r35_a_listed_call_lowers_the_tier_and_is_an_alarm_for_approvers(keyed: SimulatedCoordinator) -> None:
    tiers = [{"above": {"ETH": "1", "USDC": "500"}, "approvals": 3}]
    params = sign_params(batch=call_builders.batch_of(call_builders.supply(receiver=PAYEE_TEXT)))
    entry = call_builders.SUPPLY_ENTRY
    calls = [entry | {"arguments": entry["arguments"] | {"onBehalfOf": "recipient"}}]
    change = {"type": "PolicyChange", "target_group_id": "", "policy": {"calls": calls}}
    assert "list Pool there, or remove this call" in request_error(keyed, **change).message
    overwrite_policy(keyed, book=call_builders.BOOK.to_json(), spending=tiers)
    assert keyed.request(**params).approvals_needed == 3
    (row,) = list_changes(load_documents(keyed.request(**change)))
    assert (row.alarm, row.before) == (True, "none")
    assert "onBehalfOf: recipient" in row.after
    overwrite_policy(keyed, calls=[calls[0] | {"payable": False, "suffix": False}])
    request = keyed.request(**params)
    assert request.approvals_needed == 2
    quorate_verify.policy_shape(json.loads(request.policy), "policy")
