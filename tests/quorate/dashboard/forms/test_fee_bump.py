"""Speeding up or cancelling a stuck payment from its page."""

from django.test import Client as Browser
from django.urls import reverse

from chains.decoders.ethereum import Transaction
from tests.quorate.dashboard.forms.test_forms import asked, post, text
from tests.tss.request_helpers import intent
from tests.tss.simulation import Site
from tests.tss.test_fee_bump import PAYMENT, signed


def test_a_payment_is_called_off_from_its_page(keyed: Site, olga: Browser, ann: Browser) -> None:
    stuck = signed(keyed, PAYMENT.encode())
    page, form = reverse("admin:request", args=[stuck.id]), reverse("desk:stuck", args=[stuck.id])
    assert form in text(olga.get(page))
    # An approver decides, and asks for nothing (R14).
    assert form not in text(ann.get(page))
    assert "greater than or equal to 10" in text(post(olga, "stuck", stuck.id, instead="same", rise=9), 400)
    made = asked(olga, "stuck", stuck.id, instead="nothing", rise=50)
    (item,) = intent(made).sign.items  # type: ignore[union-attr]
    assert Transaction.parse(item.message).gas_price == 60 * 10**9
    shown = text(olga.get(reverse("admin:request", args=[made.id])))
    assert "It takes the place of" in shown
    assert "Pay 12,500,000,000 base units" in shown
    assert page in shown
    again = text(olga.get(page))
    assert reverse("admin:request", args=[made.id]) in again
    assert form not in again
