"""No value in any field of any console form ends in a server error.

The forms and their fields are found by reading the pages, so a new form or field is covered by itself.
"""

from html.parser import HTMLParser
from urllib.parse import quote_from_bytes, urljoin

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from quorate.deposits.models import ChainCursor
from tests.chains.evm_builders import BOOK, PAYEE_TEXT
from tests.quorate.console.forms.form_urls import urls_of_forms
from tests.quorate.console.forms.html_forms import Submission
from tests.tss.request_helpers import overwrite_policy
from tss.services import cancel_request

AWKWARD = {
    "NUL": b"a\0b",
    "lone surrogate": "a\ud800".encode(errors="surrogatepass"),
    "number above 64 bits": b"9" * 20,
    "huge number": b"9" * 5000,
    "huge exponent": b"1e999999999",
    "negative number": b"-1",
    "other digits": "\u00b2\u0663".encode(),
    "decomposed letters": "Zoe\u0308\u202e".encode(),
    "long text": b"x " * 70_000,
    "empty": b"",
}
# A field with fixed choices rejects all other values alike, so two of them suffice.
FOR_CHOICES = ("NUL", "huge number")
# These values let a form's other fields pass, so that the awkward value gets as far as it can.
PLAUSIBLE = {
    "to": PAYEE_TEXT,
    "address": PAYEE_TEXT,
    "amount": "1",
    "gas_price": "30",
    "nonce": "1",
    "email": "someone@example.com",
    "url": "https://hooks.example/",
    "rows": "recipient,asset,amount\npayroll,ETH,1",
    "description": "",
}


class FormFinder(HTMLParser):
    """A parser that collects each form in a page's content, with a plausible value for each field."""

    def __init__(self, html):
        super().__init__()
        self.forms, self._form, self._open = [], None, None
        self.feed(html)

    def handle_starttag(self, tag, attrs):
        given = dict(attrs)
        name, kind = given.get("name"), given.get("type", "text") if tag == "input" else tag
        if tag == "form" and given.get("id") != "logout-form":
            self._form = {"action": given.get("action", ""), "method": given.get("method", "get").lower()}
            self._form |= {"values": {}, "kinds": {}}
            self.forms.append(self._form)
        elif self._form is None or name == "csrfmiddlewaretoken":
            return
        elif tag == "option" and self._open and given.get("value"):
            chosen = self._form["values"][self._open]
            if "selected" in given or not chosen:
                chosen[:] = [given["value"]]
        elif name and tag in ("input", "select", "textarea", "button"):
            self._form["kinds"][name] = kind
            values = self._form["values"].setdefault(name, [])
            self._open = name if tag == "select" else None
            if kind == "checkbox" or (kind in ("radio", "button") and not values):
                values.append(given.get("value", "on"))
            elif kind not in ("radio", "button", "select", "file"):
                usual = ("2" if kind == "number" else "Example") if "required" in given else ""
                values.append(given.get("value") or PLAUSIBLE.get(name, usual))

    def handle_endtag(self, tag):
        if tag == "select":
            self._open = None
        elif tag == "form":
            self._form = None


def submit(browser, url, form, name, value):
    """Submit the form for real with one awkward value, and undo whatever that changes."""
    values = form["values"]
    with transaction.atomic():
        if form["kinds"][name] == "file":
            response = browser.post(url, values | {name: SimpleUploadedFile("upload.csv", value)})
        else:
            # The body is encoded here, because the test client cannot encode invalid UTF-8.
            pairs = [(key, each.encode()) for key in values if key != name for each in values[key]]
            body = "&".join(f"{key}={quote_from_bytes(each)}" for key, each in (*pairs, (name, value)))
            if form["method"] == "post":
                response = browser.post(url, body, content_type="application/x-www-form-urlencoded")
            else:
                response = browser.get(f"{url.partition('?')[0]}?{body}")
        if b'name="act" value="send"' in getattr(response, "content", b""):
            response = Submission(browser, url, {}).continue_with(response).send()
        transaction.set_rollback(True)
    return response


@pytest.mark.story
@pytest.mark.timeout(900)
def test_no_awkward_value_ends_in_a_server_error(keyed, ada):
    overwrite_policy(keyed, book=BOOK.to_json())
    # The scanner creates this row before it records a chain's first deposit.
    ChainCursor.objects.create(chain_id=1, look_at=timezone.now(), starts_at=timezone.now())
    request = keyed.request(type="Refresh")
    cancel_request(actor=keyed.actor, request=request)
    pages = [*urls_of_forms(keyed, request).values(), *urls_of_pages(keyed, request)]
    failures, tried = [], set()
    for page in pages:
        response = ada.get(page, follow=True)
        if response.streaming or "html" not in response.headers["Content-Type"]:
            continue
        for form in FormFinder(response.content.decode()).forms:
            url = urljoin(response.request["PATH_INFO"], form["action"])
            for name, kind in form["kinds"].items():
                if (url, name) in tried:
                    continue
                tried.add((url, name))
                has_choices = kind in ("select", "radio", "checkbox", "button")
                for label in FOR_CHOICES if has_choices else AWKWARD:
                    try:
                        status = submit(ada, url, form, name, AWKWARD[label]).status_code
                    except Exception as error:  # noqa: BLE001 - all failures are reported together
                        status = repr(error)[:150]
                    if status not in range(200, 500):
                        failures.append(f"{url} {name}: {label}: {status}")
    assert not failures, "\n".join(failures)
    assert {"to", "amount", "file", "text", "email", "threshold"} <= {name for _, name in tried}


def urls_of_pages(coordinator, request):
    """Return the pages that have search or filter forms."""
    of_vault = ("vault", "transfers", "vault_receive", "vault_holders", "vault_policy", "vault_recovery")
    return [
        *(reverse(f"admin:{name}") for name in ("index", "inbox", "requests", "vaults", "nodes")),
        *(reverse(f"admin:{name}", args=[coordinator.vault.id]) for name in of_vault),
        reverse("admin:request", args=[request.id]),
    ]
