"""Approvals and requests are flagged if their user has since been disabled or demoted."""

from typing import Any

import pytest
from django.test import Client as Browser

from tests.quorate.console.conftest import browser_of
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tss.models import State, TssRequest
from tss.reports import verification_documents
from tss.reports.explanation import explain_request
from vaults import services
from vaults.actors import Actor
from vaults.models import Member


@pytest.fixture
def bob(coordinator: SimulatedCoordinator) -> Member:
    """An approver who owns the node of Holder B."""
    person = create_member(coordinator, "bob", "approver")
    assign_nodes(person, coordinator.signers[1])
    return person


def flags_of(request: TssRequest) -> list[tuple[str, list[str]]]:
    return [(flag["code"], flag["node_ids"]) for flag in explain_request(reload_request(request))["flags"]]


def disable(person: Member) -> None:
    services.set_enabled(actor=SYSTEM, user=person.user, enabled=False)


def demote(person: Member) -> None:
    services.change_role(actor=SYSTEM, member=person, role="auditor")


@pytest.mark.parametrize(("leave", "code"), [(disable, "approver_disabled"), (demote, "approver_demoted")])
def test_an_approval_of_a_disabled_or_demoted_member_is_flagged_but_still_counts(
    coordinator: SimulatedCoordinator, bob: Member, leave: Any, code: str
) -> None:
    request = coordinator.request()
    for signer in coordinator.signers[:2]:
        signer.decide(request)
    assert flags_of(request) == []
    leave(bob)
    assert flags_of(request) == [(code, [coordinator.signers[1].node_id])]
    decisions = verification_documents.serialize_decisions(reload_request(request))["decisions"]
    assert [each["flag"] for each in decisions] == ["", code]
    # The nodes count signatures, and so does the coordinator, so the last approval is enough.
    coordinator.signers[2].decide(request)
    assert reload_request(request).state == State.APPROVED
    assert flags_of(request) == [(code, [coordinator.signers[1].node_id])]


def test_no_flag_is_shown_before_the_member_approves_or_after_the_request_ends(
    coordinator: SimulatedCoordinator, bob: Member
) -> None:
    request = coordinator.request()
    coordinator.signers[0].decide(request)
    disable(bob)
    assert flags_of(request) == []
    coordinator.signers[1].decide(request)
    assert len(flags_of(request)) == 1
    coordinator.signers[2].decide(request, "reject")
    assert flags_of(request) == []


def test_the_request_page_warns_of_an_approval_by_a_disabled_member(
    coordinator: SimulatedCoordinator, bob: Member
) -> None:
    request = coordinator.request()
    coordinator.signers[1].decide(request)
    create_member(coordinator, "cleo", "approver")
    browser: Browser = browser_of("cleo")
    pages = [f"/admin/request/{request.id}/", f"/admin/request/{request.id}/live/"]
    assert not any(b"Check carefully" in browser.get(page).content for page in pages)
    disable(bob)
    for page in pages:
        assert (
            b"The node Holder B has approved, but its owner, bob, has been disabled"
            in browser.get(page).content
        )


def test_a_request_is_flagged_if_its_requester_is_disabled_or_its_key_revoked(
    coordinator: SimulatedCoordinator,
) -> None:
    person = create_member(coordinator, "dan")
    key = services.generate_api_key(
        actor=SYSTEM,
        organisation=coordinator.organisation,
        name="dan's",
        scopes=["mpc_key_group.create"],
        member=person,
    ).api_key
    request = coordinator.request(actor=Actor.of_api_key(key))
    assert flags_of(request) == []
    services.revoke_api_key(actor=SYSTEM, api_key=key)
    assert flags_of(request) == [("requester_key_revoked", [])]
    disable(person)
    assert flags_of(request) == [("requester_disabled", [])]
