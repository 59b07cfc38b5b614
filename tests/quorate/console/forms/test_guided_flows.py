"""The guided flows offer only choices that can succeed, and otherwise say how to get such a choice."""

import re
from html import unescape
from urllib.parse import urlencode

import pytest
from django import forms
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from quorate.console.forms.base import add_service_error
from quorate.console.vaults.node_exclusions import list_exclusions
from tests.quorate.console.browsing import preview_and_submit, response_text, submit_form
from tests.tss.conftest import signing_group
from tests.tss.request_helpers import assign_nodes, node_ids_of, overwrite_policy, replace_holder
from vaults import services as vaults
from vaults.errors import invalid, missing, wrong_state
from vaults.models import Group, Holder, Member, Node, NodeKind, Vault
from vaults.services import HolderChoice

__all__ = ["signing_group"]


def url(name, *ids):
    return reverse(f"desk:{name}", args=ids)


def read(browser, name, *ids, query=""):
    return unescape(response_text(browser.get(url(name, *ids) + query)))


def offered(page, field):
    """Return the values that a page offers for a field of radio buttons or checkboxes."""
    return set(re.findall(rf'name="{field}" value="([^"]+)"', page))


def has_form(page):
    return 'class="q-panel q-form"' in page or 'class="q-form"' in page


@pytest.mark.core
def test_every_flow_says_what_happens_who_approves_and_what_comes_next(keyed, recovery_group, olga):
    overwrite_policy(keyed, creators={type: ["operator"] for type in ("Erase", "Refresh", "Reshare")})
    vault = keyed.vault.id
    for name, ids, approvers in (
        ("new_vault", [keyed.organisation.id], "Every holder that you choose"),
        ("new_group", [vault], "2 holders of the Main group (Holder A"),
        ("refresh", [vault], "Recovery group: Erin"),
        ("reshare", [vault, recovery_group.id], "2 holders of the Recovery group (Erin"),
        ("recover", [vault], "2 holders of the Recovery group (Erin"),
        ("erase", [vault, recovery_group.id], "2 holders of the Main group (Holder A"),
    ):
        page = read(olga, name, *ids)
        pattern = rf"What will happen.*Who must approve.*{re.escape(approvers)}.*What comes next.*backup"
        assert re.search(pattern, page, re.S), name
    preview = response_text(submit_form(olga, "refresh", vault, target_group_id=keyed.group.id))
    assert re.search(r'aria-current="step".*?Review.*Submit request.*What comes next', preview, re.S)


@pytest.mark.core
def test_without_a_spare_node_the_lost_holder_form_leads_to_enrolment_and_back(keyed, ada, olga):
    lost = keyed.signers[1].node_id
    page = read(ada, "replace", lost)
    assert not has_form(page)
    assert "Holder A is already in the Main group of Treasury." in page
    enrol = f"{url('new_node', keyed.organisation.id)}?{urlencode({'next': url('replace', lost)})}"
    assert f'href="{enrol}"' in page
    enrolled = response_text(ada.post(enrol, {"name": "Dora", "owner": ""}))
    assert f'href="{url("replace", lost)}">Continue<' in enrolled
    # An operator cannot enrol a node, so a link would lead to an error page.
    page = read(olga, "replace", lost)
    assert "Ask an administrator to enrol a new node." in page
    assert url("new_node", keyed.organisation.id) not in page


@pytest.mark.parametrize("target", ["https://example.com/", "//example.com/", "javascript:alert(1)"])
def test_enrolment_leads_back_only_to_this_coordinator(coordinator, ada, target):
    assert ada.get(url("new_node", coordinator.organisation.id), {"next": target}).status_code == 400


def test_the_lost_holder_form_offers_only_nodes_that_fit_every_group(keyed, recovery_group, olga):
    (dora, old), lost = keyed.join("Dora", "Old"), keyed.signers[2]
    Node.objects.filter(pk=old.node_id).update(software="0.0.1")
    page = read(olga, "replace", lost.node_id)
    assert offered(page, "new_tss_node_id") == {dora.node_id}
    assert "Erin is already in the Recovery group of Treasury." in page
    assert "Old must first be upgraded" in page
    refused = response_text(submit_form(olga, "replace", lost.node_id, new_tss_node_id=old.node_id), 400)
    assert "This choice is not available" in refused
    assert not Holder.objects.exclude(replacement=None).exists()

    assert submit_form(olga, "replace", lost.node_id, new_tss_node_id=dora.node_id).status_code == 302
    assert Holder.objects.filter(replacement=dora.node_id).count() == 2
    page = read(olga, "replace", lost.node_id)
    for route in (url("reshare", keyed.vault.id, recovery_group.id), url("recover", keyed.vault.id)):
        assert route in page
    assert submit_form(olga, "replace", lost.node_id, act="undo").status_code == 302
    assert not Holder.objects.exclude(replacement=None).exists()
    assert "out of date" in response_text(submit_form(olga, "replace", lost.node_id, act="undo"), 400)


def test_the_lost_holder_form_shows_its_groups_in_pages_and_acts_on_all(
    keyed, recovery_group, olga, monkeypatch
):
    monkeypatch.setattr("quorate.console.vaults.replace_node.PLACES_PER_PAGE", 1)
    (dora,), lost = keyed.join("Dora"), keyed.signers[2].node_id
    page = read(olga, "replace", lost)
    assert re.findall(r"<h2>(\w+) group of ", page) == ["Main"]
    assert ">1 to 1 of 2<" in page
    assert offered(page, "new_tss_node_id") == {dora.node_id}
    assert submit_form(olga, "replace", lost, new_tss_node_id=dora.node_id).status_code == 302
    page = response_text(olga.get(url("replace", lost), {"page": 2}))
    assert re.findall(r"<h2>(\w+) group of ", page) == ["Recovery"]
    assert re.search(r"Dora\S* replaces", page)
    assert olga.get(re.findall(r'href="([^"]+)">a bulk change', page)[0]).status_code == 200


def test_only_a_group_without_a_service_signer_is_offered_one(keyed, olga):
    (dora,), (a, b, _) = keyed.join("Dora"), keyed.signers
    Node.objects.filter(pk__in=[a.node_id, dora.node_id]).update(kind=NodeKind.SERVICE)
    assert "Dora would be a second service signer in the Main group" in read(olga, "replace", b.node_id)
    assert offered(read(olga, "replace", a.node_id), "new_tss_node_id") == {dora.node_id}


def test_a_policy_without_shared_nodes_limits_the_choices(keyed, recovery_group, olga):
    (dora,) = keyed.join("Dora")
    assert len(offered(read(olga, "replace", keyed.signers[0].node_id), "new_tss_node_id")) == 3
    overwrite_policy(keyed, shared_nodes=False)
    assert offered(read(olga, "replace", keyed.signers[0].node_id), "new_tss_node_id") == {dora.node_id}
    page = read(olga, "new_group", keyed.vault.id)
    assert not has_form(page)
    assert "A group needs at least 2 nodes. Available now: 1." in page


def test_without_shared_nodes_no_node_is_offered_for_two_groups_of_a_vault(keyed, recovery_group, olga):
    (dora,), lost = keyed.join("Dora"), keyed.signers[2]
    assert list_exclusions([keyed.vault], [keyed.group, recovery_group]) == {}
    replace_holder(keyed, lost, dora)
    overwrite_policy(keyed, shared_nodes=False)
    keyed.vault.refresh_from_db()
    assert dora.node_id not in list_exclusions([keyed.vault], [keyed.group])
    assert "one group only" in list_exclusions([keyed.vault], [keyed.group, recovery_group])[dora.node_id]


def test_a_replaced_node_is_never_offered_again_in_its_vault(keyed, recovery_group, olga):
    (dora,), (a, b, lost) = keyed.join("Dora"), keyed.signers
    replace_holder(keyed, lost, dora)
    assert lost.node_id not in offered(read(olga, "new_group", keyed.vault.id), "key_share_holders")
    holders = [HolderChoice(each.node_id) for each in (a, b, dora)]
    request = keyed.succeeded(type="Reshare", threshold=2, holders=holders)
    page = read(olga, "new_group", keyed.vault.id)
    assert lost.node_id not in offered(page, "key_share_holders")
    assert "Holder C was replaced in the vault Treasury" in page
    assert lost.node_id not in offered(read(olga, "replace", a.node_id), "new_tss_node_id")
    # The node is still in the Recovery group, whose Refresh every node would refuse.
    page = read(olga, "refresh", keyed.vault.id)
    assert re.findall(r'<option value="([^"]+)"', page) == [str(keyed.group.id)]
    assert url("replace", lost.node_id) in page
    assert not has_form(read(olga, "refresh", keyed.vault.id, query=f"?group={recovery_group.id}"))
    page = response_text(olga.get(reverse("admin:request", args=[request.id])))
    assert re.search(r"replaced or removed.*?<strong><bdi>Holder C</bdi>", page, re.S)
    assert re.search(r"Loses its share</dt>\s*<dd>\s*<bdi>Holder C</bdi>", page)
    assert url("replace", lost.node_id) in page


def test_the_replace_page_offers_a_new_group_if_too_few_holders_are_left(keyed, signing_group, olga):
    keyed.join("Erin")
    page = read(olga, "replace", Node.objects.get(name="Dora").pk)
    assert has_form(page)  # The choice still ends the lost node's approvals.
    assert "New shares need 2 holders, but the group has only 1 left" in page
    assert f"{url('new_group', keyed.vault.id)}?type=SigningGroup" in page


@pytest.mark.core
def test_a_requester_who_owns_all_remaining_nodes_is_told_who_can_submit(keyed, olga, ada):
    (dora,), lost = keyed.join("Dora"), keyed.signers[1]
    assign_nodes(Member.objects.get(name="olga"), keyed.signers[0], keyed.signers[2])
    replace_holder(keyed, lost, dora)
    reshare = ("reshare", keyed.vault.id, keyed.group.id)
    for page in (read(olga, "replace", lost.node_id), read(olga, *reshare)):
        assert "Ask ada to submit it." in page
        assert url(*reshare) not in page
    assert has_form(read(ada, *reshare))
    Member.objects.filter(name="ada").update(role="approver")
    assert "No other member can submit it either." in read(olga, *reshare)


def test_recovery_asks_which_holder_is_lost_and_then_creates_the_request(keyed, recovery_group, olga):
    (dora,), lost = keyed.join("Dora"), keyed.signers[1]
    page = read(olga, "recover", keyed.vault.id)
    assert not has_form(page)
    assert all(url("replace", each.node_id) in page for each in keyed.signers)
    replace_holder(keyed, lost, dora)
    assert "Dora replaces Holder B" in read(olga, "recover", keyed.vault.id)
    request = preview_and_submit(olga, "recover", keyed.vault.id, source_group_id=recovery_group.id)
    assert request.type == "Recovery"
    for page in (read(olga, "recover", keyed.vault.id), read(olga, "replace", lost.node_id)):
        assert reverse("admin:request", args=[request.id]) in page
        assert not has_form(page)
        assert "Undo" not in page


@pytest.mark.core
def test_recovery_without_a_recovery_group_leads_to_the_remaining_holders(keyed, olga):
    replace_holder(keyed, keyed.signers[1], *keyed.join("Dora"))
    page = read(olga, "recover", keyed.vault.id)
    assert not has_form(page)
    assert url("reshare", keyed.vault.id, keyed.group.id) in page


def test_an_overlapping_recovery_group_needs_consent(keyed, olga):
    page = read(olga, "new_group", keyed.vault.id, query="?type=RecoveryGroup")
    assert re.search(r'value="RecoveryGroup"[^>]* checked', page)
    form = {
        "key_share_holder_group_type": "RecoveryGroup",
        "key_share_holders": node_ids_of(*keyed.signers),
        "threshold": 2,
    }
    refused = response_text(submit_form(olga, "new_group", keyed.vault.id, **form), 400)
    assert "Choose at least two holders from outside the Main group, or allow the overlap below." in refused
    request = preview_and_submit(olga, "new_group", keyed.vault.id, accept_overlap="on", **form)
    assert request.target_group.type == "RecoveryGroup"


@pytest.mark.core
def test_a_recovery_group_can_be_reshared_with_consent_to_an_overlap(keyed, recovery_group, olga):
    ids = keyed.vault.id, recovery_group.id
    form = {"key_share_holders": node_ids_of(*keyed.signers), "threshold": 2}
    assert "allow the overlap below" in response_text(submit_form(olga, "reshare", *ids, **form), 400)
    assert preview_and_submit(olga, "reshare", *ids, accept_overlap="on", **form).type == "Reshare"


def test_a_new_vault_needs_a_free_name_and_holders_that_nodes_accept(coordinator, olga):
    organisation, ids = coordinator.organisation.id, node_ids_of(*coordinator.signers)

    def error(**changes):
        form = {"name": "Payroll", "key_share_holders": ids, "threshold": 2} | changes
        return response_text(submit_form(olga, "new_vault", organisation, **form), 400)

    assert "A vault with this name exists." in error(name="Treasury")
    assert "Choose at least two holders" in error(key_share_holders=ids[:1])
    Node.objects.filter(pk__in=ids[1:]).update(kind=NodeKind.SERVICE, organisation=None)
    assert "higher than the number of service signers (2)" in error()
    assign_nodes(Member.objects.get(name="olga"), coordinator.signers[0])
    assert "no other person has a node" in read(olga, "new_vault", organisation)
    assert Vault.objects.count() == 1


@pytest.mark.core
def test_a_vault_without_a_key_leads_to_its_key_generation(coordinator, olga):
    vault = coordinator.vault.id
    for name in ("new_group", "refresh", "schedule", "recover"):
        page = read(olga, name, vault)
        assert (has_form(page), url("first_key", vault) in page) == (False, True), name
    assert has_form(read(olga, "first_key", vault))
    request = coordinator.request()
    page = read(olga, "first_key", vault)
    assert (has_form(page), reverse("admin:request", args=[request.id]) in page) == (False, True)


def test_an_impossible_erase_says_how_to_make_it_possible(keyed, recovery_group, olga):
    for group, remedy in ((keyed.group, "promote"), (recovery_group, "rules")):
        page = read(olga, "erase", keyed.vault.id, group.id)
        assert (has_form(page), url(remedy, keyed.vault.id) in page) == (False, True)


@pytest.mark.parametrize(
    ("error", "shown"),
    [
        (invalid("new_tss_node_id", "the node is already a holder"), "The node is already a holder."),
        (invalid("new_tss_node_id", "is listed twice"), "“Replacement node” is listed twice."),
        (missing("new_tss_node_id"), "“Replacement node” is required."),
        (invalid("holders[1].tss_node_id", "the node does not exist"), "The node does not exist."),
        (wrong_state("software_too_old: Upgrade the nodes."), "Upgrade the nodes."),
    ],
)
def test_an_error_does_not_show_the_internal_name_of_its_field(error, shown):
    form = forms.Form({"new_tss_node_id": "a"})
    form.fields["new_tss_node_id"] = forms.CharField(label="Replacement node")
    add_service_error(form, error)
    assert [message for messages in form.errors.values() for message in messages] == [shown]


def test_the_flows_make_the_same_queries_with_more_nodes_and_vaults(keyed, olga):
    keyed.join("Dora")
    pages = [("replace", keyed.signers[0].node_id)]
    pages += [(name, keyed.vault.id) for name in ("new_group", "refresh", "recover")]

    def count_queries():
        with CaptureQueriesContext(connection) as queries:
            for page in pages:
                read(olga, *page)
        return len(queries)

    count_queries()
    before = count_queries()
    for name in ("Two", "Three"):
        vault = vaults.create_vault(
            actor=keyed.actor, organisation=keyed.organisation, name=name, type="Org-Controlled"
        )
        keyed.new_group(vault=vault)
        keyed.new_group(
            type="SigningGroup", signers=[*keyed.join(f"{name} A", f"{name} B"), keyed.signers[0]]
        )
    Group.objects.update(status="Valid")
    assert read(olga, *pages[0]).count("The old node is still a holder") == 5
    assert count_queries() == before
