"""A holder is warned when the same payment is requested again with another nonce."""

import pytest

from signers.vault import duplicates, standing
from tests.signers.mailbox import SUCCEEDED, Request
from tests.signers.test_passkeys import kept
from tests.signers.test_signing import sign
from tests.signers.world import DAY, World, now_ms
from tests.wire.payments import PAYEE, transaction
from wire.batch import Batch, BatchItem

WARNING = "POSSIBLE DOUBLE PAYMENT"


def pay(world: World, nonce: int, value: int = 10**18, data: bytes = b"") -> Request:
    message = transaction(PAYEE, data, value=value, nonce=nonce)
    return world.ask.sign(Batch("ecdsa", "keccak256", (BatchItem(message, (0, 1)),)))


def renderings(world: World, request: Request) -> list[str]:
    world.sync("a")
    store, record = world.store("a"), kept(world, request)
    return [" ".join(render(store, record).split()) for render in (standing.in_words, standing.in_short)]


def is_warned(world: World, request: Request) -> bool:
    (found,) = {WARNING in text for text in renderings(world, request)}
    return found


def test_an_equal_payment_that_is_still_approved(keyed: World) -> None:
    first = pay(keyed, 1)
    keyed.approve(first, "a")
    first.state = "Cancelled"
    for text in renderings(keyed, pay(keyed, 2)):
        assert f"{WARNING}: request {first.intent.request_id}" in text
        assert "The coordinator reports it as Cancelled" in text
    assert not is_warned(keyed, first)
    assert not is_warned(keyed, pay(keyed, 2, value=2 * 10**18))
    # A chain executes only one transaction with a nonce.
    assert not is_warned(keyed, pay(keyed, 1, data=b"\x00"))
    keyed.nodes["a"].withdraw(kept(keyed, first), "cancelled")
    assert not is_warned(keyed, pay(keyed, 3))


@pytest.mark.paired
def test_an_equal_payment_whose_signature_the_coordinator_may_have_kept(keyed: World, monkeypatch) -> None:
    first = pay(keyed, 1)
    sign(keyed, first, "a", "b")
    assert first.state == SUCCEEDED
    first.state = "Failed"
    again = pay(keyed, 2)
    assert all("this node took part in signing it" in text for text in renderings(keyed, again))
    for days, warned in ((6, True), (8, False)):
        monkeypatch.setattr(duplicates, "clock", lambda days=days: now_ms() + days * DAY)
        assert is_warned(keyed, again) == warned
