"""The summary on the web console's approval page, and the decoded titles in lists."""

import pytest
from django.conf import settings
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from playwright.sync_api import expect

from tests.chains.eip712_builders import encode_document, permit
from tests.chains.evm_builders import (
    BOOK,
    PAYEE,
    PAYEE_TEXT,
    USDC_TEXT,
    token_transfer,
    transaction,
    usdc_transfer,
)
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.console.browsing import read_page
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.live_server import serve
from tests.services.browser import DESKTOP, PHONE, chromium, tab
from tests.tss.request_helpers import assign_nodes, create_member, overwrite_policy
from tests.tss.sign_requests import request_signature, sign_params
from tests.tss.simulation import SimulatedCoordinator
from tests.wire.summaries.summarizing import STRANGER
from wire.intents.sign_batch import SignBatch, SignPayload


def test_every_warning_comes_before_the_decision(keyed, ann):
    overwrite_policy(keyed, book=BOOK.to_json())
    text = "Agreed. " * 600 + "Signed, p\u0430yroll"
    request = request_signature(keyed, token_transfer(USDC_TEXT), text.encode())
    summary, _ = read_page(ann, "request", request.id).split('data-live="decide"')
    for expected in (
        "Not in the address book",
        "THIS SENDS TOKENS TO THEIR OWN CONTRACT",
        "Signed, p<mark>[U+0430]</mark>yroll",
        "words that mix alphabets",
        "Holders: 3 without a backup",
    ):
        assert expected in summary


def test_lists_show_the_decoded_title_and_not_the_note_without_more_queries(keyed, ann):
    overwrite_policy(keyed, book=BOOK.to_json())
    read_page(ann, "inbox")  # The first page of a session also updates the session.
    counts = []
    for amounts in ((1,), (2, 3, 4)):
        for amount in amounts:
            request = request_signature(keyed, usdc_transfer(amount * 10**6), description="Salaries")
        with CaptureQueriesContext(connection) as queries:
            pages = [read_page(ann, name) for name in ("inbox", "requests", "index")]
        counts.append(len(queries))
        for page in pages:
            assert (f">Pay {amount} USDC to payroll</a>" in page, "Salaries" in page) == (True, False)
    assert counts[0] == counts[1]
    assert "<title>Pay 4 USDC to payroll |" in read_page(ann, "request", request.id)


@pytest.mark.story
@pytest.mark.django_db(transaction=True)
def test_a_transfer_and_the_decision_fit_the_first_screen_of_a_phone(monkeypatch):
    coordinator = SimulatedCoordinator.make()
    coordinator.signers[0].new_card("node", Authenticator())
    coordinator.succeeded()
    assign_nodes(create_member(coordinator, "ann", "approver"), coordinator.signers[0])
    overwrite_policy(coordinator, book=BOOK.to_json())
    transfers = {
        "known": (PAYEE_TEXT, request_signature(coordinator, usdc_transfer(), description="Salaries")),
        "unknown": (STRANGER, request_signature(coordinator, token_transfer(STRANGER))),
    }
    messages = (token_transfer("0x0"), transaction(PAYEE, b"call"), b"Hello")
    payloads = (
        *(SignPayload("raw", each, (0,)) for each in messages),
        SignPayload("evm-typed", encode_document(permit()), (0,)),
    )
    others = {
        "batch": coordinator.request(**sign_params(batch=SignBatch("ecdsa", "", (), payloads))),
        "refresh": coordinator.request(type="Refresh"),
    }
    session = browser_of("ann").cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin, viewport=PHONE) as at:
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        for name, (recipient, request) in transfers.items():
            at.open(reverse("admin:request", args=[request.id]))
            summary = at.page.get_by_role("region", name="Summary")
            expect(summary.locator("dt")).to_have_text(
                ["Amount", "Asset", "Recipient", "Sender", "Network", "Maximum fee", "Nonce", "Requester"]
            )
            expect(summary).to_contain_text(recipient)
            at.keep(f"approval-{name}-first-screen")
            expect(summary).to_be_in_viewport(ratio=1)
            for button in ("Approve", "Reject"):
                expect(at.page.get_by_role("button", name=button, exact=True)).to_be_in_viewport(ratio=1)
        at.page.set_viewport_size(DESKTOP)
        for name, request in {**others, "transfer": transfers["known"][1]}.items():
            at.open(reverse("admin:request", args=[request.id]))
            at.keep_all(f"approval-{name}")
        at.check()
        connection.close()
