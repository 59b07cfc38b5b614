"""Tests of signed API requests: a node rebuilds from them what the intent must contain (R35)."""

from base64 import b64encode
from dataclasses import replace

import pytest
from coincurve.utils import GROUP_ORDER_INT
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature, encode_dss_signature

from chains.decoders.ethereum import EvmTransaction
from tests.chains.evm_builders import PAYEE, transaction
from tests.chains.psbt_builders import PAYEE as BITCOIN_PAYEE
from tests.chains.psbt_builders import Coin, payment
from tests.wire.signed_requests import ApiClient, evm_body, forwarded
from tests.wire.signing.request_samples import BATCH, CLIENT, CREATED, INTENT, NOW, PATH, PAYMENT, REPLACE
from wire.codec.fields import WireError
from wire.holders.quorum_overlap import overlap_warning
from wire.intents.intent import IntentRequester
from wire.signing.api_signature import is_signed_by
from wire.signing.batch_input import parse_batch_input, resolve_batch
from wire.signing.fee_bump import build_replacement_batch
from wire.signing.signed_request import MAX_CREATION_DELAY_MS, verify


def fault(text, asked=INTENT):
    with pytest.raises(WireError) as caught:
        verify(text, asked)
    return caught.value.field


@pytest.mark.parametrize("curve", ["ed25519", "secp256k1"])
def test_both_kinds_of_api_keys_are_verified(curve):
    client = ApiClient(2, curve)
    asked = replace(INTENT, requester=IntentRequester("robot", "1", client.key), description="café")
    body = evm_body(
        PAYMENT,
        description="cafe\u0301",
        target_group_id=asked.target.group_id.upper(),
        source_node_ids=list(asked.eligible),
        threshold=None,
    )
    call = client.call(f"/vaults/{asked.vault_id.upper()}/requests", body, NOW - MAX_CREATION_DELAY_MS)
    verified = verify(forwarded(call), asked)
    assert (verified.requester, verified.external_id) == (client.key, "inv-17")
    assert fault(forwarded(replace(call, message=call.message + b" ")), asked) == "signature"
    assert fault(forwarded(call)) == "signature"


def item(**changes):
    return replace(BATCH, items=(replace(BATCH.items[0], **changes),))


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"vault_id": "7e46d04f-86f5-4b3c-8c5f-0d5f5b6c9a10"}, "vault_id"),
        ({"sign": item(message=transaction(PAYEE, value=6))}, "sign"),
        ({"sign": item(message=transaction(PAYEE, value=5, nonce=8))}, "sign"),
        ({"sign": item(path=(0, 2))}, "sign"),
        ({"sign": replace(BATCH, items=BATCH.items * 2)}, "sign"),
        ({"sign": replace(BATCH, hash="sha256")}, "sign"),
        ({"type": "Export", "sign": None}, "type"),
        ({"description": "approved by the CFO"}, "description"),
        ({"overlap_accepted": True}, "accept_overlap"),
        ({"not_before": NOW + MAX_CREATION_DELAY_MS + 1}, "timestamp"),
        ({"not_before": NOW - MAX_CREATION_DELAY_MS - 1}, "timestamp"),
        ({"requester": IntentRequester("robot", "rpc", "")}, "requester"),
    ],
)
def test_an_intent_that_the_client_did_not_ask_for_is_not_verified(changes, field):
    assert fault(forwarded(CREATED), replace(INTENT, **changes)) == field


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"external_id": None}, "external_id"),
        ({"external_id": "line\nbreak"}, "external_id"),
        ({"type": "Refresh"}, "type"),
        ({"target_group_id": "another"}, "target_group_id"),
        ({"source_node_ids": ["another"]}, "source_node_ids"),
        ({"sign": []}, "sign"),
    ],
)
def test_a_body_that_asks_for_something_else_is_not_verified(fields, field):
    assert fault(forwarded(CLIENT.call(PATH, evm_body(PAYMENT, **fields), NOW))) == field


def test_a_signed_request_with_another_method_or_path_is_refused():
    assert fault(forwarded(CLIENT.call(PATH, evm_body(PAYMENT), NOW, "PUT"))) == "message"
    assert fault(forwarded(CLIENT.call(f"{PATH}/x", evm_body(PAYMENT), NOW))) == "path"
    assert (
        fault(forwarded(CREATED, CLIENT.call("/requests/1/retry", {"external_id": "inv-17"}, NOW))) == "path"
    )
    assert fault(forwarded()) == "signed_request.calls"
    assert fault("{") == "signed_request"


def test_a_replacement_is_rebuilt_from_all_its_signed_calls():
    bump = CLIENT.call(REPLACE, {"external_id": "inv-17", "rise": 50}, NOW + 1)
    cancel = CLIENT.call("/requests/20260102/replace", {"external_id": "inv-17", "call_off": True}, NOW + 2)
    bumped = replace(INTENT, sign=build_replacement_batch(INTENT, 50, call_off=False))
    cancelled = replace(INTENT, sign=build_replacement_batch(bumped, None, call_off=True))
    chains = [(INTENT, CREATED), (bumped, CREATED, bump), (cancelled, CREATED, bump, cancel)]
    assert len({verify(forwarded(*calls), asked).payments_hash for asked, *calls in chains}) == 1
    assert fault(forwarded(CREATED), bumped) == fault(forwarded(CREATED, bump), cancelled) == "sign"
    twice = replace(INTENT, sign=build_replacement_batch(bumped, 50, call_off=False))
    assert fault(forwarded(CREATED, bump, bump), twice) == "path"
    of_another_payment = CLIENT.call(REPLACE, {"external_id": "inv-18", "rise": 50}, NOW)
    assert fault(forwarded(CREATED, of_another_payment), bumped) == "external_id"
    by_a_stranger = ApiClient(2).call(REPLACE, {"external_id": "inv-17", "rise": 50}, NOW)
    assert fault(forwarded(CREATED, by_a_stranger), bumped) == "signature"


def test_a_retried_fee_bump_cannot_raise_the_fee_twice():
    """A coordinator that answers 500 gets the same call again, with a new timestamp and signature."""
    tries = [CLIENT.call(REPLACE, {"external_id": "inv-17", "rise": 50}, NOW + at) for at in range(2)]
    once = replace(INTENT, sign=build_replacement_batch(INTENT, 50, call_off=False))
    assert verify(forwarded(CREATED, tries[1]), once)
    twice = replace(INTENT, sign=build_replacement_batch(once, 50, call_off=False))
    assert fault(forwarded(CREATED, *tries), twice) == "path"


def payments_hash(body, vault_id=INTENT.vault_id):
    asked = replace(
        INTENT, vault_id=vault_id, sign=resolve_batch(parse_batch_input(body["sign"]), INTENT.expected)
    )
    return verify(forwarded(CLIENT.call(f"/vaults/{vault_id}/requests", body, NOW)), asked).payments_hash


def test_only_fees_may_differ_within_one_external_id():
    def changed(**changes):
        return payments_hash(evm_body(replace(EvmTransaction.parse(PAYMENT), **changes).encode()))

    assert changed() == changed(gas_price=10**12, tip=10**10, gas=90_000) == changed(type=0, tip=0)
    others = [
        changed(nonce=8),
        changed(value=6),
        changed(to=b"\1" * 20),
        changed(chain_id=10),
        changed(data=b"a"),
    ]
    others += [payments_hash(evm_body(PAYMENT), INTENT.vault_id.replace("6", "7"))]
    others += [payments_hash(evm_body(PAYMENT, transaction(PAYEE, value=5, nonce=8)))]
    for path, data in (("m/0/2", PAYMENT), ("m/0/1", b"one text"), ("m/0/1", b"another text")):
        items = [{"message": data.hex(), "path": path}]
        others += [payments_hash(evm_body(sign={"scheme": "ecdsa", "hash": "keccak256", "items": items}))]
    assert len({changed(), *others}) == 1 + len(others)


def test_a_bitcoin_payments_hash_covers_inputs_and_payments_but_not_the_fee():
    root = next(each for each in INTENT.expected if each.curve == "secp256k1").extended()

    def spent(coin=100_000, paid=30_000, fee=1000):
        psbt = payment(root, [Coin(coin)], [(paid, BITCOIN_PAYEE), Coin(coin - paid - fee, place="1/9")])
        payloads = [{"as": "psbt", "data": b64encode(psbt.serialize()).decode()}]
        return payments_hash(evm_body(sign={"payloads": payloads}))

    assert spent() == spent(fee=5000)
    assert len({spent(), spent(coin=200_000), spent(paid=30_001)}) == 3


@pytest.mark.parametrize(
    ("group", "advised"),
    [((2, 3, 0), 0), ((2, 3, 1), 3), ((2, 4, 0), 3), ((3, 4, 1), 0), ((3, 5, 1), 4), ((2, 2, 1), 0)],
)
def test_a_higher_threshold_is_advised_if_quorums_may_overlap_only_in_service_signers(group, advised):
    warning = overlap_warning(*group)
    assert f"A threshold of {advised} " in warning if advised else not warning


def test_a_secp256k1_signature_has_only_one_valid_encoding():
    client = ApiClient(2, "secp256k1")
    key, call = bytes.fromhex(client.key), client.call(PATH, {}, NOW)
    assert is_signed_by(key, call.signature, call.message)
    r, s = decode_dss_signature(call.signature)
    for other in (
        b"",
        call.signature.ljust(73, b"\0"),
        b"\x30\x81" + call.signature[1:],
        encode_dss_signature(r, GROUP_ORDER_INT - s),
        encode_dss_signature(r + GROUP_ORDER_INT, s),
    ):
        assert not is_signed_by(key, other, call.message), other.hex()
