"""Tests of the warning that a holder gets when the same payment is requested again with another nonce."""

import pytest

from signers.checks import request_warnings
from signers.workflow.requests import request_status
from tests.chains.evm_builders import PAYEE, transaction
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.fake_coordinator import SUCCEEDED, Request
from tests.signers.holder_actions import list_payroll, submit_code, vote
from tests.signers.node_records import stored_decision, stored_record
from tests.signers.notifications import NotificationInbox
from tests.signers.sign_requests import DOUBLE_PAYMENT_WARNING, request_payment, sign
from tests.signers.world import DAY, World, now_ms
from wire.intents.sign_batch import BatchItem, SignBatch


def renderings(world: World, request: Request) -> list[str]:
    world.sync("a")
    store, record = world.store("a"), stored_record(world, request)
    return [
        " ".join(render(store, record).split())
        for render in (request_status.full_description, request_status.short_description)
    ]


def is_warned(world: World, request: Request) -> bool:
    (found,) = {DOUBLE_PAYMENT_WARNING in text for text in renderings(world, request)}
    return found


def test_a_payment_equal_to_one_that_is_still_approved_gets_a_warning(keyed: World) -> None:
    first = request_payment(keyed, 1)
    keyed.approve(first, "a")
    first.state = "Cancelled"
    for text in renderings(keyed, request_payment(keyed, 2)):
        assert f"{DOUBLE_PAYMENT_WARNING}: request {first.intent.request_id}" in text
        assert "The coordinator reports it as Cancelled" in text
    assert not is_warned(keyed, first)
    assert not is_warned(keyed, request_payment(keyed, 2, value=2 * 10**18))
    # A chain executes only one transaction with a nonce.
    assert not is_warned(keyed, request_payment(keyed, 1, data=b"\x00"))
    keyed.nodes["a"].withdraw(stored_record(keyed, first), "cancelled")
    assert not is_warned(keyed, request_payment(keyed, 3))


@pytest.mark.paired
def test_a_payment_equal_to_one_signed_in_the_last_week_gets_a_warning(keyed: World, monkeypatch) -> None:
    first = request_payment(keyed, 1)
    sign(keyed, first, "a", "b")
    assert first.state == SUCCEEDED
    first.state = "Failed"
    again = request_payment(keyed, 2)
    assert all("this node took part in signing that request" in text for text in renderings(keyed, again))
    for days, warned in ((6, True), (8, False)):
        monkeypatch.setattr(request_warnings, "clock", lambda days=days: now_ms() + days * DAY)
        assert is_warned(keyed, again) == warned


def test_a_batch_does_not_pass_a_second_payment_off_as_a_fee_bump(keyed: World) -> None:
    def batch(*payments: tuple[int, int], data: bytes = b"") -> Request:
        items = (BatchItem(transaction(PAYEE, data, value, nonce=nonce), (0, 1)) for nonce, value in payments)
        return keyed.ask.sign(SignBatch("ecdsa", "keccak256", tuple(items)))

    keyed.approve(batch((1, 10**18), (2, 1), (3, 1)), "a")
    assert is_warned(keyed, request_payment(keyed, 2))
    assert not is_warned(keyed, batch((1, 10**18), (2, 1), (3, 1)))


def write_rule(world: World, action: str) -> None:
    list_payroll(world)
    rule = 'requesters = ["*"]\nper_day = { ETH = "99" }\n'
    rule += f'types = ["Sign"]\nvaults = ["*"]\nto = ["payroll"]\nmost = {{ ETH = "2" }}\naction = "{action}"'
    (world.state("a") / "policy.toml").write_text(f"version = 7\n[[rule]]\n{rule}")


def test_a_confirmation_code_cannot_approve_a_double_payment(keyed: World, monkeypatch) -> None:
    node, device, phone = keyed.nodes["a"], Authenticator(), NotificationInbox(keyed, monkeypatch)
    node.add_passkey(device.credential("blue key"))
    first, second = request_payment(keyed, 1), request_payment(keyed, 2)
    # Both codes arrive before either request is approved, so neither notification has a warning.
    assert ["Code " in each for each in phone.news()] == [True, True]
    for request in (first, second):
        keyed.mailbox.vote(request, vote(keyed, request, device))
        keyed.sync("a")
        submit_code(keyed, request, node.notifier.confirmation_code(request.intent.digest()))
    keyed.sync("a")
    assert (stored_decision(keyed, first) is None, stored_decision(keyed, second) is None) == (False, True)
    assert "your node has a warning about the request" in second.refusals[keyed.node_id("a")][1]


@pytest.mark.parametrize("action", ["auto", "passkey"])
def test_the_holder_is_notified_of_a_double_payment_that_a_rule_approved(
    keyed: World, monkeypatch, action
) -> None:
    device, phone = Authenticator(), NotificationInbox(keyed, monkeypatch)
    keyed.nodes["a"].add_passkey(device.credential("blue key"))
    write_rule(keyed, action)
    first, second = request_payment(keyed, 1), request_payment(keyed, 2)
    texts = phone.news()
    for request in (first, second):
        keyed.mailbox.vote(request, vote(keyed, request, device))
        texts += phone.news()
    (notice,) = (each for each in texts if DOUBLE_PAYMENT_WARNING in each)
    assert f"A rule on your node automatically approved request {second.intent.request_id}" in notice
    assert DOUBLE_PAYMENT_WARNING in notice
