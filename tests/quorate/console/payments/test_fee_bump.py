"""Speeding up or cancelling a stuck payment from its page."""

from django.test import Client as Browser
from django.urls import reverse

from chains.decoders.ethereum import EvmTransaction
from tests.quorate.console.browsing import preview_and_submit, response_text, submit_form
from tests.tss.request_helpers import intent
from tests.tss.sign_requests import PAYMENT, signed_payment
from tests.tss.simulation import SimulatedCoordinator


def test_a_payment_is_cancelled_from_its_page(
    keyed: SimulatedCoordinator, olga: Browser, ann: Browser
) -> None:
    stuck = signed_payment(keyed, PAYMENT.encode())
    page, form = reverse("admin:request", args=[stuck.id]), reverse("desk:stuck", args=[stuck.id])
    assert form in response_text(olga.get(page))
    # An approver decides, and asks for nothing (R14).
    assert form not in response_text(ann.get(page))
    assert "greater than or equal to 10" in response_text(
        submit_form(olga, "stuck", stuck.id, instead="same", rise=9), 400
    )
    made = preview_and_submit(olga, "stuck", stuck.id, instead="nothing", rise=50)
    (item,) = intent(made).sign.items  # type: ignore[union-attr]
    assert EvmTransaction.parse(item.message).gas_price == 60 * 10**9
    shown = response_text(olga.get(reverse("admin:request", args=[made.id])))
    assert "This transaction replaces the transaction of" in shown
    assert "Pay 12,500,000,000 base units" in shown
    assert page in shown
    again = response_text(olga.get(page))
    assert reverse("admin:request", args=[made.id]) in again
    assert form not in again
