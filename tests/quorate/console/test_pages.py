"""The approvers' pages: who may open them, how many queries they make, and that viewing changes nothing."""

import json
import re
from datetime import UTC, datetime, timedelta
from html import unescape
from typing import Any

import pytest
from django.conf import settings
from django.contrib import admin
from django.contrib.admin import AdminSite
from django.contrib.auth.models import User
from django.test import Client as Browser
from django.urls import URLPattern, reverse
from django.utils.html import strip_tags

from config.middleware.csp import HEADER, POLICY
from foundation.audit.sequencer import append_pending, current_rows
from tests.quorate.console.browsing import (
    OF_A_REQUEST,
    OF_A_VAULT,
    PLAIN,
    count_queries,
    database_snapshot,
    page_urls,
    read_page,
    words,
)
from tests.quorate.console.conftest import browser_of
from tests.services.browser import LEAKED_REPR
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tests.wire.builders import BATCH
from tss.models import TssRequest
from tss.nodes.key_risk import release_addresses
from vaults import services as vaults


def without_token(answer: Any) -> str:
    return re.sub(r'name="csrfmiddlewaretoken" value="\w+"', "", answer.content.decode())


@pytest.mark.story
def test_looking_at_every_page_changes_nothing(
    keyed: SimulatedCoordinator, ann: Browser, root: Browser
) -> None:
    request = keyed.request(type="Refresh")
    release_addresses(request.vault)  # The first page that shows an address would record this.
    append_pending()  # A pending event has its own page only until then.
    addresses = [*page_urls(request)]
    # None is forgotten here when one is added.
    framework = {each.name for each in AdminSite.get_urls(admin.site) if isinstance(each, URLPattern)}
    ours = {each.name for each in admin.site.get_urls() if isinstance(each, URLPattern)} - framework
    listed = {*PLAIN, *OF_A_REQUEST, *OF_A_VAULT, "group"}
    of_payments = {"request_signed", "transfer", "transfer_live", "deposit"}
    assert listed - {"index"} == ours - of_payments
    for model in admin.site._registry:
        label = f"admin:{model._meta.app_label}_{model._meta.model_name}"
        addresses.append(reverse(f"{label}_changelist"))
        row = model._default_manager.first()
        if row is not None:
            addresses.append(reverse(f"{label}_change", args=[row.pk]))
    before = database_snapshot()
    for browser in (ann, root):
        for address in addresses:
            answer = browser.get(address)
            assert answer.status_code == 200 or (browser is ann and answer.status_code == 403), address
            assert answer.headers[HEADER] == POLICY
            assert not LEAKED_REPR.findall(unescape(strip_tags(answer.getvalue().decode()))), address
    for address in page_urls(request):
        assert address == reverse("admin:index") or ann.post(address).status_code == 405, address
    assert database_snapshot() == before


def test_tables_have_names_in_english() -> None:
    """Django adds an s to the singular."""
    names = [str(model._meta.verbose_name_plural) for model in admin.site._registry]
    assert not [name for name in names if re.search(r"([^aeiou]y|s)s$", name)]


def test_the_audit_log_shows_the_name_of_the_actor_and_a_readable_time(
    coordinator: SimulatedCoordinator, root: Browser
) -> None:
    holder = coordinator.signers[0]
    row = current_rows().filter(actor=f"node:{holder.node_id}").latest("sequence")
    for page in (
        read_page(root, "audit_auditrow_changelist"),
        read_page(root, "audit_auditrow_change", str(row.pk)),
    ):
        assert f"Holder A (node:{holder.node_id})" in page
        assert f"{datetime.fromtimestamp(row.time / 1000, tz=UTC):%Y-%m-%d %H:%M:%S} UTC" in page
        assert str(row.time) not in page


def test_pages_of_another_organisation_return_the_same_404_as_unknown_ids(
    keyed: SimulatedCoordinator, root: Browser
) -> None:
    request = keyed.request(type="Refresh")
    other = vaults.create_organisation(actor=SYSTEM, name="Globex")
    user = User.objects.create(username="gus", is_staff=True)
    vaults.add_member(actor=SYSTEM, organisation=other, user=user, role="admin", name="Gus")
    gus = browser_of("gus")
    secrets = (request.id, str(keyed.vault.id), keyed.signers[0].node_id, "Treasury", "Holder A")
    for address in page_urls(request):
        answer = gus.get(address)
        own = any(address == reverse(f"admin:{name}") for name in PLAIN)
        assert answer.status_code == (200 if own else 404), address
        if own:
            text = answer.content.decode()
            assert not [secret for secret in secrets if secret in text], address
        # What is hidden answers as what does not exist.
        else:
            nothing = address.replace(request.id, "20000101000000" + "0" * 18)
            nothing = nothing.replace(str(request.vault_id), str(other.id))
            assert without_token(gus.get(nothing)) == without_token(answer)
    assert "Treasury" in read_page(root, "vaults")


def test_every_page_redirects_anonymous_users_to_the_login(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    for address in page_urls(request):
        answer = Browser().get(address)
        assert answer.status_code == 302
        assert answer.headers["Location"].startswith(reverse("admin:login"))
        assert answer.headers[HEADER] == POLICY


def test_the_inbox_of_an_approver_lists_only_requests_that_await_their_nodes(
    coordinator: SimulatedCoordinator, ann: Browser, root: Browser
) -> None:
    create_member(coordinator, "ben", "approver")
    create_member(coordinator, "ada", "admin")
    request = coordinator.request()
    for browser, sees in ((ann, True), (browser_of("ben"), False), (browser_of("ada"), True), (root, True)):
        assert (request.id in read_page(browser, "inbox")) is sees
    assert "your approval needed: <bdi>Holder A</bdi>" in read_page(ann, "inbox")
    coordinator.signers[0].decide(request)
    assert request.id not in read_page(ann, "inbox")
    assert request.id in read_page(root, "inbox")
    for signer in coordinator.signers[1:]:
        signer.decide(request)
    assert reload_request(request).state == "Approved"
    assert request.id not in read_page(root, "inbox")


def many_requests(coordinator: SimulatedCoordinator, names: range) -> list[TssRequest]:
    """Create a request in each of several vaults. The last request expires first."""
    made = []
    for each in names:
        vault = vaults.create_vault(
            actor=coordinator.actor,
            organisation=coordinator.organisation,
            name=f"Vault {each}",
            type="Org-Controlled",
        )
        request = coordinator.request(coordinator.new_group(vault=vault))
        TssRequest.objects.filter(pk=request.pk).update(
            expires_at=request.expires_at - timedelta(minutes=each)
        )
        made.append(request)
    return made


@pytest.mark.story
def test_the_inbox_is_paged_and_its_query_count_does_not_grow_with_the_requests(
    coordinator: SimulatedCoordinator, ann: Browser, root: Browser
) -> None:
    first = many_requests(coordinator, range(1))
    costs = {name: count_queries(ann, name) for name in (*PLAIN, "inbox")}
    requests = [*first, *many_requests(coordinator, range(1, 31))]
    for browser in (ann, root):
        assert count_queries(browser, "inbox") <= 12
    for name, cost in costs.items():
        assert count_queries(ann, name) <= cost, name
    text = read_page(ann, "inbox")
    shown = [request for request in reversed(requests) if request.id in text]
    assert len(shown) == 25
    places = [text.index(request.id) for request in shown]
    assert places == sorted(places)
    rest = read_page(ann, "inbox", query="?page=2")
    assert {request.id for request in requests} == {
        request.id for request in requests if request.id in text or request.id in rest
    }
    assert ann.get(reverse("admin:inbox") + "?page=x").status_code == 404


@pytest.mark.parametrize(
    "path", ["request/%00/", "request/%00/intent.json", "vault/%00/", f"inbox/?page={'9' * 5000}"]
)
def test_a_malformed_id_or_page_number_returns_404(ann: Browser, path: str) -> None:
    assert ann.get(f"/admin/{path}").status_code == 404
    assert ann.get("/account/requests/%00/receipt").status_code == 404


def test_r19_the_vault_page_warns_if_the_private_key_was_exported(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    address = str(keyed.vault.id)
    assert "The private key was exported" not in read_page(ann, "vault", address)
    vaults.mark_exported(keyed.vault)
    page = read_page(ann, "vault", address)
    assert "The private key was exported" in page
    assert "can sign alone" in page


@pytest.mark.core
def test_the_intent_receipt_and_audit_events_of_a_request_can_be_downloaded(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    request = keyed.request(type="Refresh")
    answer = ann.get(reverse("admin:request_intent", args=[request.id]))
    assert answer.headers["Content-Disposition"] == f'attachment; filename="{request.id}.request.json"'
    assert answer.json()["canonical"] == request.intent
    signed = keyed.sign(keyed.started(type="Sign", batch=BATCH, target_group_id=""))
    answer = ann.get(reverse("admin:request_intent", args=[signed.id]))
    assert answer.headers["Content-Disposition"] == f'attachment; filename="{signed.id}.receipt.json"'
    assert len(answer.json()["signatures"]) == len(BATCH.items)
    assert f"--anchor anchor.json {signed.id}.receipt.json" in read_page(ann, "request", signed.id)
    rows: list[dict[str, Any]] = json.loads(read_page(ann, "request_audit", request.id))["rows"]
    assert [row["act"] for row in rows] == ["tss_request.created"]
    assert len(rows[0]["hash"]) == len(rows[0]["previous_hash"]) == 64


@pytest.mark.core
def test_every_response_has_the_content_security_policy_header(coordinator: SimulatedCoordinator) -> None:
    assert "unsafe" not in POLICY
    for address in ("/admin/login/", "/livez", "/nowhere", "/static/console/live.js"):
        assert Browser().get(address).headers[HEADER] == POLICY
    assert "config.middleware.csp.ContentSecurityPolicyMiddleware" in settings.MIDDLEWARE


def test_a_user_without_an_organisation_gets_a_permission_error(coordinator):
    User.objects.create(username="new")
    response = browser_of("new").get("/", follow=True)
    assert "new does not have permission to view this page" in words(response, 403)
