"""Helpers that open the web console's pages and submit its forms with Django's test client."""

import json
import re
from collections.abc import Iterator
from html import unescape
from io import IOBase
from typing import Any
from urllib.parse import urlsplit

from django.contrib.contenttypes.models import ContentType
from django.contrib.sessions.models import Session
from django.core.files import File
from django.db import connection
from django.http import HttpResponseBase
from django.test import Client as Browser
from django.test.utils import CaptureQueriesContext
from django.urls import resolve, reverse
from django.utils.html import strip_tags

from foundation.audit.sequencer import append_pending, current_rows
from quorate.accounts.models import Submission
from tests.fixture_cache import list_filled_models
from tss.models import TssRequest
from vaults.models import Group

PLAIN = ("index", "index_live", "inbox", "setup", "setup_live", "requests", "vaults", "nodes", "states")
OF_A_REQUEST = (
    *("request", "request_live", "ceremony", "ceremony_live"),
    *("request_intent", "request_audit", "request_book"),
)
TABS = ("vault", "transfers", "vault_receive", "vault_holders", "vault_policy", "vault_recovery")
OF_A_VAULT = (*TABS, "vault_addresses", "balances", "vault_statement", "vault_statement_csv")
_SHOWING_FORMS = {"person", "rename", "time_zone", "owner", "rules", "schedule", "reshare", "edit_webhook"}
_SHOWING_FORMS |= {"reminders", "approvers"}
_SHOWING_FORMS |= {"invited_holders", "delete_group", "replace"}


def read_page(browser: Browser, name: str, *args: str, query: str = "") -> str:
    answer = browser.get(reverse(f"admin:{name}", args=args) + query)
    assert answer.status_code == 200, answer.content
    return answer.content.decode()


def page_urls(request: TssRequest) -> Iterator[str]:
    """Return the URL of every page of the console."""
    yield from (reverse(f"admin:{name}") for name in PLAIN)
    yield from (reverse(f"admin:{name}", args=[request.id]) for name in OF_A_REQUEST)
    yield from (reverse(f"admin:{name}", args=[request.vault_id]) for name in OF_A_VAULT)
    yield reverse("admin:group", args=[request.vault_id, request.target_group_id])


def database_snapshot() -> str:
    """Return every row, except sessions, content types and the record of submitted forms."""
    append_pending()  # A page that shows audit events does this too.
    rows = {
        model._meta.label: list(model._default_manager.order_by("pk").values())
        for model in list_filled_models()
        if model not in (Session, ContentType, Submission)
    }
    return json.dumps(rows, default=repr)


def count_queries(browser: Browser, name: str, *args: str) -> int:
    with CaptureQueriesContext(connection) as caught:
        read_page(browser, name, *args)
    return len(caught)


def submit_form(browser: Browser, job: str, /, *args: Any, **form: Any) -> HttpResponseBase:
    return post_form(browser, reverse(f"desk:{job}", args=args), form)


def post_form(browser, url, form, **options):
    """Submit values from a page that is up to date: a review for `act="send"`, or else the form's page."""
    if resolve(urlsplit(url).path).url_name in _SHOWING_FORMS and not form.keys() & {"review", "shown"}:
        form = read_shown(browser.get(url)) | form
    if form.get("act") == "send" and "review" not in form:
        form = read_shown(browser.post(url, {**form, "act": ""})) | form
        for each in form.values():
            if isinstance(each, IOBase | File):
                each.seek(0)
    return browser.post(url, form, **options)


def read_shown(response):
    """Return the hidden fields that tell the next submission what this page has shown."""
    fields = hidden_fields(response, response.status_code)
    return {name: fields[name] for name in ("review", "shown") if name in fields}


def response_text(answer: Any, status: int = 200) -> str:
    assert answer.status_code == status, answer.content.decode()
    return str(answer.content.decode())


def preview_and_submit(browser: Browser, job: str, /, *args: Any, **form: Any) -> TssRequest:
    """Submit the form twice: the preview creates nothing, and the confirmation creates the request."""
    before = TssRequest.objects.count(), Group.objects.count(), current_rows().count()
    assert "The request has not been submitted yet" in response_text(submit_form(browser, job, *args, **form))
    assert before == (TssRequest.objects.count(), Group.objects.count(), current_rows().count())
    assert ">Review</button>" in response_text(submit_form(browser, job, *args, act="change", **form))
    answer = submit_form(browser, job, *args, act="send", **form)
    assert answer.status_code == 302, answer.content.decode()  # type: ignore[attr-defined]
    found = re.fullmatch(r"/admin/request/(\d+)/", answer.headers["Location"])
    assert found is not None
    return TssRequest.objects.get(pk=found[1])


def text_of(browser, name, *args):
    return " ".join(unescape(read_page(browser, name, *args)).split())


def words(response, status=200):
    html = response_text(response, status).replace("</t", " </t").replace("</d", " </d")
    return " ".join(unescape(strip_tags(html)).split())


def page(browser, name, id, **query):
    return browser.get(reverse(f"admin:{name}", args=[id]), query)


def hidden_fields(response, status=200):
    found = re.findall(
        r'<input type="hidden" name="([\w-]+)"(?: value="([^"]*)")?', response_text(response, status)
    )
    return {name: unescape(value) for name, value in found}


def open_member(browser, member):
    """Open a member's page, and return a function that submits it with the given fields changed."""
    url = reverse("desk:person", args=[member.pk])
    response = browser.get(url)
    values = read_shown(response) | response.context["form"].initial
    return lambda **changes: browser.post(url, values | changes)
