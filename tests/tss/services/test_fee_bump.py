"""Replacing a stuck payment: speeding it up with higher fees, or cancelling it."""

from dataclasses import replace
from typing import Any

import pytest

from mpc.xpub import ExtendedPublicKey
from tests.chains.evm_builders import PAYEE
from tests.chains.psbt_builders import PAYEE as PAYROLL
from tests.chains.psbt_builders import Coin, payment
from tests.tss.request_helpers import intent
from tests.tss.sign_requests import PAYMENT, replace_payment, signed_payment
from tests.tss.simulation import SimulatedCoordinator, reload_request
from tss.models import TssRequest
from tss.services import cancel_request, replace_request
from vaults.errors import ErrorCode, ServiceError
from wire.intents.sign_batch import SignBatch, SignPayload
from wire.signing.conflict_keys import conflict_keys, is_replaced
from wire.summaries.effects import summarize_effects

BLOBS = replace(PAYMENT, type=3, blob_price=7, blobs=(b"\1" * 32,))
HANDING_OVER = replace(PAYMENT, type=4, nonce=8, authorizations=((b"\1", PAYEE, b"", b"", b"r", b"s"),))


def replacement_error(coordinator: SimulatedCoordinator, request: TssRequest, **wish: Any) -> ServiceError:
    with pytest.raises(ServiceError) as caught:
        replace_request(actor=coordinator.actor, request=request, **wish)
    return caught.value


def test_a_speed_up_repeats_the_payment_with_the_same_nonce_and_higher_fees(
    keyed: SimulatedCoordinator,
) -> None:
    legacy = replace(PAYMENT, type=0, nonce=9, tip=0, gas_price=1)
    stuck = signed_payment(keyed, replace(PAYMENT, tip=0).encode(), b"a text", legacy.encode())
    made, (first, second) = replace_payment(keyed, stuck, rise=10)
    assert (made.state, made.replaces) == ("AwaitingApproval", stuck)
    assert conflict_keys(intent(made)).keys() == conflict_keys(intent(stuck)).keys()
    # Nodes of Ethereum want each of them to rise.
    assert first == replace(PAYMENT, tip=1, gas_price=44 * 10**9)
    assert second == replace(legacy, gas_price=2)


def test_a_cancellation_is_an_empty_transfer_to_the_sender_with_the_same_nonce(
    keyed: SimulatedCoordinator,
) -> None:
    stuck = signed_payment(keyed, PAYMENT.encode(), HANDING_OVER.encode())
    made, (first, second) = replace_payment(keyed, stuck, call_off=True)
    assert conflict_keys(intent(made)).keys() == conflict_keys(intent(stuck)).keys()
    (slot, _) = sorted(conflict_keys(intent(stuck)))
    fees = {"tip": 125 * 10**7, "gas_price": 50 * 10**9}
    own = bytes.fromhex(slot.split()[2][2:])
    assert first == replace(PAYMENT, to=own, value=0, data=b"", **fees)
    assert second == replace(first, nonce=8)


def test_a_blob_replacement_keeps_its_blobs_and_needs_twice_the_fees(keyed: SimulatedCoordinator) -> None:
    stuck = signed_payment(keyed, BLOBS.encode())
    assert replacement_error(keyed, stuck, rise=99).field == "rise"
    _, (payment,) = replace_payment(keyed, stuck, call_off=True)
    assert (payment.type, payment.blobs, payment.data) == (3, BLOBS.blobs, b"")
    assert (payment.gas_price, payment.tip, payment.blob_price) == (80 * 10**9, 2 * 10**9, 14)


def test_a_bitcoin_replacement_spends_the_same_coins_with_a_higher_fee(keyed: SimulatedCoordinator) -> None:
    root = ExtendedPublicKey.parse(
        keyed.vault.root_keys.get(curve="SECP256K1").root_extended_public_key, "secp256k1"
    )

    def stuck(*outputs: Any) -> TssRequest:
        payload = SignPayload("psbt", payment(root, [Coin(10**8)], outputs).serialize())
        request = keyed.request(type="Sign", batch=SignBatch("ecdsa", "", (), (payload,)), target_group_id="")
        TssRequest.objects.filter(pk=request.pk).update(state="Succeeded")
        return reload_request(request)

    paid = stuck((10**7, PAYROLL), Coin(10**7 * 9 - 5000, place="1/0"))
    for wish, said in (
        ({"rise": 100}, "Pay 0.1 BTC to bc1"),
        ({"call_off": True}, "Pay a fee of at most 0.0000625 BTC"),
    ):
        made = replace_request(actor=keyed.actor, request=paid, **wish)
        assert summarize_effects(each.effects for each in intent(made).decoded_payloads).startswith(said)
        assert is_replaced(intent(paid), intent(made))
        cancel_request(actor=keyed.actor, request=made)
    # As for coins of another kind in the same transaction.
    assert not is_replaced(intent(paid), intent(paid))
    assert "has no change output" in replacement_error(keyed, stuck((10**7, PAYROLL))).message


def test_replacing_a_text_or_unsigned_request_or_using_an_invalid_rise_is_refused(
    keyed: SimulatedCoordinator,
) -> None:
    stuck, text = signed_payment(keyed, PAYMENT.encode()), signed_payment(keyed, b"a text")
    assert "Only transactions on EVM chains and Bitcoin" in replacement_error(keyed, text).message
    for rise in (9, 10_001):
        assert replacement_error(keyed, stuck, rise=rise).code == ErrorCode.INVALID
    made, _ = replace_payment(keyed, stuck)
    assert "cancel it instead" in replacement_error(keyed, made).message
    assert made.id in replacement_error(keyed, stuck).message
    cancel_request(actor=keyed.actor, request=made)
    assert replace_payment(keyed, stuck, call_off=True)
