"""A15: approvals and requests are flagged if their user has since been disabled or demoted."""

from typing import Any

import pytest
from django.test import Client as Browser

from tests.quorate.dashboard.conftest import browser_of
from tests.tss.request_helpers import member, own
from tests.tss.simulation import SYSTEM, Site, fresh
from tss.models import State, TssRequest
from tss.reports import verification_documents
from tss.reports.explanation import explain
from vaults import services
from vaults.actors import Actor
from vaults.models import Member


@pytest.fixture
def bob(site: Site) -> Member:
    """An approver who owns the node of Holder B."""
    person = member(site, "bob", "approver")
    own(person, site.signers[1])
    return person


def flagged(request: TssRequest) -> list[tuple[str, list[str]]]:
    return [(flag["code"], flag["node_ids"]) for flag in explain(fresh(request))["flags"]]


def disable(person: Member) -> None:
    services.set_enabled(actor=SYSTEM, user=person.user, enabled=False)


def demote(person: Member) -> None:
    services.change_role(actor=SYSTEM, member=person, role="auditor")


@pytest.mark.parametrize(("leave", "code"), [(disable, "approver_disabled"), (demote, "approver_demoted")])
def test_a15_a_pending_approval_is_flagged_and_stands(site: Site, bob: Member, leave: Any, code: str) -> None:
    request = site.request()
    for signer in site.signers[:2]:
        signer.decide(request)
    assert flagged(request) == []
    leave(bob)
    assert flagged(request) == [(code, [site.signers[1].node_id])]
    decisions = verification_documents.approvals(fresh(request))["decisions"]
    assert [each["flag"] for each in decisions] == ["", code]
    # The nodes count signatures, and so does the site: the last approval approves.
    site.signers[2].decide(request)
    assert fresh(request).state == State.APPROVED
    assert flagged(request) == [(code, [site.signers[1].node_id])]


def test_a15_what_has_not_approved_or_has_ended_is_not_flagged(site: Site, bob: Member) -> None:
    request = site.request()
    site.signers[0].decide(request)
    disable(bob)
    assert flagged(request) == []
    site.signers[1].decide(request)
    assert len(flagged(request)) == 1
    site.signers[2].decide(request, "reject")
    assert flagged(request) == []


@pytest.mark.slow
def test_a15_the_page_says_it(site: Site, bob: Member) -> None:
    request = site.request()
    site.signers[1].decide(request)
    member(site, "cleo", "approver")
    browser: Browser = browser_of("cleo")
    pages = [f"/admin/request/{request.id}/", f"/admin/request/{request.id}/live/"]
    assert not any(b"Look again" in browser.get(page).content for page in pages)
    disable(bob)
    for page in pages:
        assert b"Holder B has approved, but bob, who owns it, is disabled" in browser.get(page).content


def test_a15_the_one_who_asked(site: Site) -> None:
    person = member(site, "dan")
    key = services.generate_api_key(
        actor=SYSTEM,
        organisation=site.organisation,
        name="dan's",
        scopes=["mpc_key_group.create"],
        member=person,
    ).api_key
    request = site.request(actor=Actor.of_api_key(key))
    assert flagged(request) == []
    services.revoke_api_key(actor=SYSTEM, api_key=key)
    assert flagged(request) == [("requester_key_revoked", [])]
    disable(person)
    assert flagged(request) == [("requester_disabled", [])]
