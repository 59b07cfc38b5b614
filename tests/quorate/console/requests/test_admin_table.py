"""The admin's table of TSS requests speaks the API's terms, and is the only table that an approver sees."""

import re
from html import unescape

import pytest
from django.contrib import admin
from django.urls import reverse

from foundation.audit import read_only_admin
from quorate.console.requests import shown_words
from quorate.search import index
from tests.chains.evm_builders import usdc_transfer
from tests.foundation.db.query_plans import analyse, copy_row, count_rows_read
from tests.quorate.console.conftest import browser_of
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.sign_requests import request_signature
from tests.tss.simulation import SimulatedCoordinator
from tss.models import State, TssRequest
from tss.reports.labels import request_title
from tss.representation import serialize_request
from tss.responses import STATUSES
from vaults import services as vaults

TABLE = reverse("admin:tss_tssrequest_changelist")


def listed(browser, **query):
    return [row.pk for row in browser.get(TABLE, query).context["cl"].result_list]


def row_page(browser, request):
    return browser.get(reverse("admin:tss_tssrequest_change", args=[request.pk]))


def words(html):
    return " ".join(unescape(re.sub(r"<[^>]*>", " ", html)).split())


def cell(browser, column):
    return re.search(rf'<td class="field-{column}">(.*?)</td>', browser.get(TABLE).text, re.S)[1]


def lifecycle(browser, request):
    """Return each step's status, its state, and whether it has a time."""
    return [(x.label, x.state, bool(x.detail)) for x in row_page(browser, request).context["steps"]]


@pytest.mark.core
def test_an_approver_finds_what_waits_for_them_and_reaches_the_decision(coordinator, ann):
    request = coordinator.request()
    decision = f'href="{reverse("admin:request", args=[request.pk])}"'
    coordinator.signers[1].decide(request)
    assert listed(ann, waiting="me") == listed(ann, q="keygen PendingKeyHolderConfirmation") == [request.pk]
    assert words(cell(ann, "api_type")) == "KeyGen"
    assert words(cell(ann, "approvals_so_far")) == "1 of 3 Decide"
    assert decision in cell(ann, "approvals_so_far")
    page = row_page(ann, request).text
    assert re.search(rf"{decision}>\s*Review and decide", page)
    assert re.search("Holder B approved by node.*Target group MainGroup , now with 3 holders", words(page))

    coordinator.signers[0].decide(request)
    assert (listed(ann, waiting="me"), listed(ann)) == ([], [request.pk])
    assert words(cell(ann, "approvals_so_far")) == "2 of 3"
    assert "Review and decide" not in row_page(ann, request).text


@pytest.mark.core
def test_an_approver_sees_no_request_of_another_organisation_and_no_other_table(coordinator, ann):
    own, foreign = coordinator.request(), SimulatedCoordinator.make().request()
    assert listed(ann) == listed(ann, q="KeyGen") == [own.pk]
    assert listed(ann, q=foreign.pk) == []
    assert row_page(ann, foreign).status_code == 302
    apps = ann.get(reverse("admin:app_list", args=["tss"])).context["app_list"]
    assert [model["model"] for app in apps for model in app["models"]] == [TssRequest]
    assert ann.get(reverse("admin:tss_approval_changelist")).status_code == 403


def test_only_an_administrator_of_its_organisation_sees_the_columns_of_a_request(coordinator, ann, ada):
    request = coordinator.request()
    TssRequest.objects.filter(pk=request.pk).update(archive="", signed_request="@signed")
    other = SimulatedCoordinator.make()
    other.organisation.members.create(user=coordinator.signers[0].row.owner.user, role="admin", name="Ann")
    assert ["@signed" in row_page(each, request).text for each in (ann, ada)] == [False, True]
    assert "archive" not in admin.site.get_model_admin(TssRequest).get_fields(
        row_page(ada, request).wsgi_request
    )


def test_every_state_is_shown_filtered_and_searched_by_its_status_in_the_api(coordinator, ann):
    request = coordinator.request()
    for state in State.values:
        TssRequest.objects.filter(pk=request.pk).update(state=state)
        status = serialize_request(TssRequest.objects.get(pk=request.pk))["status"]
        assert f'class="q-state q-{state.lower()}">{status}<' in cell(ann, "status")
        assert [each for each in STATUSES if listed(ann, status=each)] == [status]
        assert listed(ann, q=status) == listed(ann, state__exact=state) == [request.pk]
        assert listed(ann, waiting="me") == [request.pk] * (state == "AwaitingApproval")
    assert listed(ann, q="Success") == listed(ann, q="Recovery") == listed(ann, type__exact="Sign") == []
    assert re.search(r'href="\?type__exact=KeyGenFromKeyGroup">KeyGenFromKeyGroup<', ann.get(TABLE).text)


def test_the_rest_of_a_search_text_is_searched_as_in_the_console(coordinator, ann):
    request = coordinator.request(description="Quarterly ceremony")
    assert "still being added to the search" in ann.get(TABLE, {"q": "quarterly"}).text
    while index.index_next_requests():
        pass
    assert "still being added to the search" not in ann.get(TABLE, {"q": "quarterly"}).text
    for text in ("KeyGen quarterly", request.pk, request.digest[:12]):
        assert listed(ann, q=text) == [request.pk], text
    for text in ("Sign quarterly", "KeyGen monthly", "?"):
        assert listed(ann, q=text) == [], text


def test_an_unknown_filter_value_and_an_overlong_search_are_refused(coordinator, ann):
    coordinator.request()
    unknown = ({"status": "Succeeded"}, {"waiting": "you"}, {"status": ""}, {"type__exact": "keygen"})
    for query in (*unknown, {"status": ["PendingKeyHolderConfirmation", "Success"]}):
        assert ann.get(TABLE, query).url == f"{TABLE}?e=1"
    page = ann.get(TABLE, {"q": "KeyGen " * 50})
    assert (list(page.context["cl"].result_list), "at most 300 characters" in page.text) == ([], True)


def test_waiting_for_me_leaves_out_what_an_administrator_only_watches(coordinator, ada):
    request = coordinator.request()
    assert (listed(ada, waiting="me"), listed(ada)) == ([], [request.pk])


def test_a_request_with_two_votes_shows_both_and_both_groups(keyed):
    assign_nodes(create_member(keyed, "bea", "approver"), keyed.signers[1])
    bea, group = browser_of("bea"), keyed.new_group(2, "SigningGroup", signers=keyed.join("Dan", "Eve"))
    request = keyed.request(group, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    keyed.signers[0].decide(request)
    assert words(cell(bea, "approvals_so_far")) == "1 of 2 source 0 of 2 target Decide"
    assert re.search("Source group MainGroup.*Target group SigningGroup", words(row_page(bea, request).text))


def test_the_lifecycle_has_the_statuses_that_a_request_has_had(coordinator, ann):
    pending, processing, generating = "PendingKeyHolderConfirmation", "MPCProcessing", "KeyGenerating"
    rejected = coordinator.request()
    coordinator.signers[1].decide(rejected, "reject")
    assert lifecycle(ann, rejected) == [
        (pending, "done", True),
        ("KeyHolderConfirmationFailed", "stopped", True),
    ]
    request = coordinator.approved()
    assert lifecycle(ann, request) == [
        (pending, "done", True),
        (processing, "current", True),
        (generating, "later", False),
        ("Success", "later", False),
    ]
    coordinator.finish(coordinator.start(request))
    assert lifecycle(ann, request) == [
        (x, "done", True) for x in (pending, processing, generating, "Success")
    ]


def test_a_request_with_corrupt_documents_is_still_shown(coordinator, ann):
    request = coordinator.request()
    TssRequest.objects.filter(pk=request.pk).update(intent="{}")
    assert listed(ann) == [request.pk]
    assert "votes cannot be counted" in row_page(ann, request).text


def test_a_nul_character_in_a_filter_or_an_id_is_refused(coordinator, ann):
    assert [ann.get(TABLE, {name: "\0"}).status_code for name in ("type", "type__exact")] == [400, 400]
    assert ann.get(f"{TABLE}%00/change/").status_code == 302


@pytest.mark.paired
def test_the_search_finds_every_word_of_a_row_and_a_filter_chooses_the_vault(coordinator, ann, monkeypatch):
    rejected = coordinator.request(description="Quarterly ceremony")
    coordinator.signers[1].decide(rejected, "reject")
    done = coordinator.succeeded()
    signed = coordinator.sign(
        coordinator.start(coordinator.approve(request_signature(coordinator, usdc_transfer())))
    )
    vault = vaults.create_vault(
        actor=coordinator.actor, organisation=coordinator.organisation, name="Reserve", type="Org-Controlled"
    )
    other = coordinator.request(coordinator.new_group(vault=vault), vault=vault)
    while index.index_next_requests():
        pass
    assert listed(ann, q=f"{request_title(signed)} Signed, not broadcast") == [signed.pk]
    monkeypatch.setattr(shown_words, "NEWEST", 0)  # These words are found in requests of any age.
    expected = {
        "Rejected": [rejected],
        "quarterly REJECTED Treasury": [rejected],
        "KeyGen, Success": [done],
        "Generate key Succeeded": [done],
        "Generate key": [other, done, rejected],
        "Reserve awaiting approval": [other],
        "Reserve Rejected": [],
    }
    assert {text: listed(ann, q=text) for text in expected} == {
        text: [each.pk for each in rows] for text, rows in expected.items()
    }
    assert listed(ann, vault=vault.pk) == [other.pk]
    assert ann.get(TABLE, {"vault": SimulatedCoordinator.make().vault.pk}).status_code == 302


def test_the_search_for_a_common_word_reads_only_the_matches_that_its_pages_need(
    coordinator, ann, monkeypatch
):
    request, table = coordinator.request(description="Rent"), admin.site.get_model_admin(TssRequest)
    ids = {"id": "lpad(n::text, 32, '0')", "digest": "lpad(n::text, 64, '0')"}
    copy_row(
        "tss_tssrequest", request.pk, **ids, state="'Failed'", created_at="created_at - n * interval '1 s'"
    )
    analyse()
    monkeypatch.setattr(read_only_admin, "_PAGES_AHEAD", 1)
    monkeypatch.setattr(table, "list_per_page", 2)
    assert listed(ann, q="rent", p=2) == [f"{number:032}" for number in (2, 3)]
    assert listed(ann, q="rent", o=4) == [f"{number:032}" for number in (5000, 4999)]
    reads = count_rows_read(lambda: listed(ann, q="rent"))
    assert max(count for sql, count in reads.items() if "RENT" in sql.upper()) < 1000
    # Votes are loaded for the rows of the page, and not for all rows whose titles are compared.
    assert sum('FROM "tss_approval"' in sql for sql in reads) == 1
