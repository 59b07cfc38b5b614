"""The audit log reads as sentences with names and links, and can be filtered by person, vault and date."""

import csv
import io
import re
from datetime import UTC, datetime
from html import unescape

import pytest
from django.core import signing
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils.html import strip_tags

from foundation.audit import services as audit
from foundation.audit.hash_chain import entry_hash
from foundation.audit.models import AuditRow
from foundation.audit.sequencer import append_pending, current_rows
from quorate.console.audit import audit_log
from quorate.console.audit.audit_events import describe_events
from quorate.console.audit.audit_sentences import SENTENCES
from quorate.webhooks import services as webhooks
from tests.chains.evm_builders import usdc_transfer
from tests.quorate.console.audit_actions import recorded_actions
from tests.quorate.console.browsing import hidden_fields
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.html_forms import fill_in
from tests.quorate.payments.conftest import RECIPIENT, pipeline
from tests.tss.request_helpers import create_member
from tests.tss.sign_requests import request_signature
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import Member, Vault

__all__ = ["pipeline"]


def open_log(browser, coordinator, name="log", **query):
    return browser.get(reverse(f"desk:{name}", args=[coordinator.organisation.id]), query)


def sentences(browser, coordinator, **query):
    response = open_log(browser, coordinator, **query)
    assert response.status_code == 200
    return [unescape(strip_tags(each)) for each in re.findall(r'"q-event">(.*?)</p>', response.text)]


def rename(actor, vault, name):
    vaults.update_vault(actor=actor, vault=vault, name=name)


def test_every_action_that_can_be_recorded_has_a_sentence():
    actions = recorded_actions()
    assert actions - set(SENTENCES) == set()
    assert len(actions) > 85, "The scan no longer recognises the functions that record events."


@pytest.mark.core
def test_the_page_says_when_the_log_was_last_signed(coordinator, ada):
    append_pending()
    assert audit.checkpoint()
    assert "last signed the log on <time" in open_log(ada, coordinator).text


def test_events_have_names_links_and_exact_times(coordinator, ada):
    request, member = coordinator.request(), Member.objects.get(name="ada")
    coordinator.signers[0].decide(request)
    rename(Actor.of_member(member), coordinator.vault, "<b>Ops")
    current_rows().filter(act="vault.updated").update(time=1_700_000_007_000)
    renamed, approved, *older = sentences(ada, coordinator)
    assert re.fullmatch("ada renamed the vault <b>Ops from “.+” to “<b>Ops”.", renamed)
    assert re.fullmatch("The node “.+” approved “Generate .+” in <b>Ops.", approved)
    assert [each for each in older if "caused the event" in each or re.search("[0-9a-f]{8}-", each)] == []
    page = open_log(ada, coordinator).text
    assert "<b>Ops" not in page
    assert ">2023-11-14 22:13:27 UTC</time>" in page
    person = f'href="{reverse("desk:person", args=[member.pk])}"'
    assert person in page
    for name, key in (("admin:request", request.pk), ("admin:vault", coordinator.vault.pk)):
        assert f'href="{reverse(name, args=[key])}"' in page
    create_member(coordinator, "audrey", "auditor")
    auditor = recently_logged_in("audrey")
    links = set(re.findall(r'href="(.*?)"', open_log(auditor, coordinator).text.partition("<tbody>")[2]))
    assert {auditor.get(link).status_code for link in links if link.startswith("/admin/")} == {200}


def test_a_vote_the_last_vote_and_a_retry_have_different_sentences(coordinator, ada):
    request = coordinator.approved()
    detail = {"version": 9, "reason": "retrying automatically"}
    SYSTEM.record_audit_event(
        "tss_request.approved", f"tss_request:{request.pk}", detail, request.organisation_id
    )
    retry, last, *earlier = sentences(ada, coordinator, text="approved")
    assert retry.startswith("Quorate retried “Generate key”")
    assert "gave the last approval" in last
    assert [" approved “" in each for each in earlier] == [True, True]


@pytest.mark.core
@pytest.mark.django_db
def test_an_unknown_or_edited_event_is_still_shown():
    rows = [
        AuditRow(time=0, actor="member:x", act="vault.moved", subject="GET /v2/a:b", detail="{"),
        AuditRow(time=0, actor="system:shell/root", act="vault.updated", subject="vault:1", detail="[]"),
    ]
    assert [event.sentence for event in describe_events(rows)] == [
        "The member x caused the event “vault.moved” for GET /v2/a:b.",
        "The operator root (command line) caused the event “vault.updated” for the vault 1.",
    ]


@pytest.mark.embedded
def test_the_filters_select_a_person_and_days_also_in_the_export(coordinator, ada):
    coordinator.signers[0].decide(coordinator.request())
    coordinator.signers[1].decide(coordinator.group.tss_requests.get())
    ann = Member.objects.get(name="ann")
    votes = sentences(ada, coordinator, text="approved")
    assert sentences(ada, coordinator, text="approved", person=ann.pk) == votes[1:] != []
    assert any(
        "added ann with the role approver" in each for each in sentences(ada, coordinator, person=ann.pk)
    )

    midnight = int(datetime(2026, 3, 2, tzinfo=UTC).timestamp()) * 1000
    keys = current_rows().filter(organisation_id=coordinator.organisation.id).order_by("pk").values("pk")
    day = 24 * 3600 * 1000
    for key, offset in zip(keys, (-1, 0, day - 1, day), strict=False):
        current_rows().filter(**key).update(time=midnight + offset)
    days = {"since": "2026-03-02", "until": "2026-03-02"}
    shown = sentences(ada, coordinator, **days)
    assert shown == sentences(ada, coordinator)[-3:-1]
    assert "?since=2026-03-02&amp;until=2026-03-02" in open_log(ada, coordinator, **days).text
    export = b"".join(open_log(ada, coordinator, "log_export", **days)).decode("utf-8-sig")
    assert [row["sentence"] for row in csv.DictReader(io.StringIO(export))] == shown[::-1]


@pytest.mark.embedded
@pytest.mark.paired
def test_the_vault_filter_includes_requests_groups_and_transfers(pipeline):
    coordinator = pipeline.coordinator
    create_member(coordinator, "ada", "admin")
    ada = recently_logged_in("ada")
    pipeline.create(amount="2")
    other = Vault.objects.create(
        organisation=coordinator.organisation, name="Other", type=coordinator.vault.type
    )
    rename(SYSTEM, other, "Spare")
    ceremony = coordinator.vault.ceremonies.first()
    SYSTEM.record_audit_event("share_set.erased", f"ceremony:{ceremony.pk}", {}, coordinator.organisation.pk)
    assert sentences(ada, coordinator, vault=other.pk) == [
        "Quorate renamed the vault Spare from “Other” to “Spare”."
    ]
    shown = sentences(ada, coordinator, vault=coordinator.vault.pk)
    assert shown == [each for each in sentences(ada, coordinator) if f" {coordinator.vault.name}" in each]
    for words in (
        f"the transfer of 2 ETH to {RECIPIENT}",
        "requested “Pay 2 ETH",
        "the Main group of",
        "erased",
    ):
        assert any(words in each for each in shown), words


@pytest.mark.core
def test_an_invalid_filter_is_refused_and_exports_nothing(coordinator, ada):
    foreign = Vault.objects.create(organisation=vaults.create_organisation(actor=SYSTEM, name="Globex"))
    for query in ({"vault": foreign.pk}, {"person": "x"}, {"since": "yesterday"}, {"text": "\0"}):
        for name in ("log", "log_export"):
            response = open_log(ada, coordinator, name, **query)
            assert (response.status_code, "Correct the filters" in response.text) == (400, True)
    assert sentences(ada, coordinator, since="0001-01-01", until="9999-12-31") == sentences(ada, coordinator)


@pytest.fixture
def log_url(keyed, monkeypatch):
    """Return the URL of a signed log, of which each request verifies one event."""
    monkeypatch.setattr(audit_log, "_STEP_S", 0)
    audit.checkpoint()
    return reverse("desk:log", args=[keyed.organisation.id])


def verify_in_steps(browser, url, before_step=lambda number: None):
    """Return the text of each step's page."""
    responses = [fill_in(browser, url, "Verify the audit log").send()]
    while "data-continue" in responses[-1].text:
        before_step(len(responses))
        responses.append(fill_in(browser, url, "Continue", responses[-1]).send())
    return [each.text for each in responses]


def test_the_log_is_verified_in_steps_and_only_the_last_step_calls_it_intact(ada, log_url):
    *steps, last = verify_in_steps(ada, log_url)
    count, digest = audit.head()
    assert [re.findall(r"(\d+) of \d+ events are verified|is intact", each) for each in steps] == [
        [str(number + 1)] for number in range(count)
    ]
    assert f"is intact: no event has been changed. The hash of the last event is {digest}." in last


@pytest.mark.parametrize("damage", ["changed", "removed", "truncated", "relinked"])
def test_a_later_step_finds_damage_behind_the_verified_events(ada, log_url, damage):
    def before_step(number):
        if number == 2:
            rows = AuditRow.objects.filter(**{"sequence__gte" if damage == "truncated" else "sequence": 3})
            if damage == "relinked":
                (row := rows.get()).previous_hash = "ab" * 32
                rows.update(previous_hash=row.previous_hash, hash=entry_hash(row))
            elif damage == "changed":
                rows.update(act="forged")
            else:
                rows.delete()

    assert "AUDIT LOG VERIFICATION FAILED at row 3" in verify_in_steps(ada, log_url, before_step)[-1]


def test_a_verification_goes_on_only_from_a_recent_position_that_the_coordinator_has_signed(
    ada, log_url, monkeypatch
):
    first = fill_in(ada, log_url, "Verify the audit log").send()
    signed = hidden_fields(first)["verified"]
    forged = signing.Signer().sign_object(audit.head()).partition(":")[0] + signed[signed.index(":") :]
    assert "has no result" in fill_in(ada, log_url, "Continue", first, verified=forged).send().text
    monkeypatch.setattr(audit_log, "_MAX_PAUSE_S", -1)
    assert "has no result" in fill_in(ada, log_url, "Continue", first).send().text


def test_the_number_of_queries_does_not_grow_with_the_events(keyed, ada):
    def count_queries():
        append_pending()
        with CaptureQueriesContext(connection) as queries:
            open_log(ada, keyed)
        return len(queries)

    count_queries()
    few = count_queries()
    for number in range(3):
        request = keyed.request(type="Refresh")
        TssRequest.objects.filter(pk=request.pk).update(state="Cancelled")
        create_member(keyed, f"member{number}", "approver")
    assert count_queries() == few


def test_every_sentence_is_found_by_its_own_words(keyed, ada):
    request_signature(keyed, usdc_transfer())
    keyed.request(type="Refresh")
    rename(keyed.actor, keyed.vault, "Reserve")
    endpoint = webhooks.create_endpoint(
        actor=keyed.actor,
        organisation=keyed.organisation,
        url="https://hooks.example.com/secret",
        subscribed_events=["*"],
        description="Ledger",
    )
    for status in ("STATUS_INACTIVE", "STATUS_ACTIVE"):
        webhooks.update_endpoint(actor=keyed.actor, endpoint=endpoint, status=status)
    shown = sentences(ada, keyed)
    assert shown[0].endswith("enabled the webhook endpoint “Ledger” on hooks.example.com.")
    missed = [
        x
        for x in set(shown)
        if x not in sentences(ada, keyed, text=x[:101].rpartition(" ")[0] if x[100:] else x)
    ]
    assert not missed, "\n".join(missed)
    assert ["Rotate key shares" in each for each in sentences(ada, keyed, text="Rotate key")] == [True]
    assert sentences(ada, keyed, text="secret") == []
