"""A cancellation that comes too late, and a payout file that is submitted again, in a real browser."""

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from quorate.payments.models import Transfer
from tests.quorate.console.browsing import preview_and_submit
from tests.quorate.console.live_server import serve
from tests.quorate.console.payments.paying import olga
from tests.quorate.console.payments.payout_files import A, B, C, Payouts
from tests.quorate.payments.conftest import pipeline
from tests.services.browser import chromium, tab

__all__ = ["olga", "pipeline"]
pytestmark = [pytest.mark.story, pytest.mark.paired, pytest.mark.timeout(600)]


def test_a_late_cancellation_is_named_and_unpaid_rows_are_submitted_again(pipeline, olga, monkeypatch):
    transfer = pipeline.broadcast()
    original = dict(pipeline.chain.mempool)
    late = preview_and_submit(olga, "replace_transfer", transfer.pk, instead="nothing", rise=25)
    pipeline.sign(transfer)
    pipeline.track()
    pipeline.chain.mempool = original
    pipeline.chain.mine()
    pipeline.settle()
    payouts = Payouts(pipeline.coordinator.vault, olga, "")
    rows = payouts.review("june", A, B, C).context["form"].data["rows"]
    batch = payouts.pay("june", A, B, C)
    pipeline.sign()
    pipeline.settle()
    for id, state in (("june:2", "Reverted"), ("june:3", "Replaced")):
        Transfer.objects.filter(external_id=id).update(state=state, outcome=state)
    session = olga.cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:

        def press(name, then, role="button"):
            at.page.get_by_role(role, name=name).click()
            expect(at.page.get_by_text(then).first).to_be_visible(timeout=60_000)

        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(reverse("admin:request", args=[late.pk]))
        expect(at.page.get_by_text("The cancellation came too late").first).to_be_visible()
        at.keep_all("late-cancellation")
        at.open(reverse("admin:request", args=[batch]))
        at.keep_all("partly-paid-batch")
        press("Upload the file again", "Or paste the rows", role="link")
        at.page.get_by_label("Or paste the rows").fill(rows)
        at.page.get_by_label("External id").fill("june")
        press("Review", "To pay it, press Edit")
        at.keep_all("resubmission-review")
        press("Edit", "Pay row 4 again")
        at.page.get_by_label("Pay row 4 again").check()
        at.keep_all("resubmission-replaced-row")
        press("Review", "june:3:retry-1")
        press("Submit request", "Awaiting approval")
        at.open(reverse("admin:requests"))
        at.keep_all("request-fates")
    retried = Transfer.objects.filter(external_id__contains="retry").values_list("external_id", flat=True)
    assert sorted(retried) == ["june:2:retry-1", "june:3:retry-1"]
