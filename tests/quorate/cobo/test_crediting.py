"""Both APIs and their events say in one field whether to credit a deposit."""

import pytest

from foundation.events.models import OutboxEvent
from quorate.deposits.models import Deposit
from quorate.deposits.representation import serialize_deposits
from quorate.evm import addresses
from quorate.evm.scanning.reading.blocks import Movement
from quorate.evm.transfers import gas
from quorate.payments.models import Transfer
from tests.quorate.cobo.backend import adopt
from tests.quorate.deposits.recorded import deposit, record_block
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import TOKEN
from tests.wire.cobo_bodies import output
from tss.documents import parse_intent
from tss.models import TssRequest
from wire.signing.own_addresses import list_own_moves
from wire.signing.signed_request import verify

pytestmark = pytest.mark.paired
GAS = {"category_names": ["quorate:gas"]}


def test_only_a_customers_money_is_creditable(backend, pipeline):
    def reason(found):
        id = str(found.pk)
        views = [pipeline.api.get(f"/deposits/{id}").json, backend.get(id)]
        for type in ("quorate.deposit.confirmed", "wallets.transaction.succeeded"):
            views.append(OutboxEvent.objects.filter(type=type).latest("sequence").data)
        ((creditable, why),) = {(each["creditable"], each.get("not_creditable_reason")) for each in views}
        assert creditable is (why is None)
        return why

    def arrive():
        request = pipeline.sign()
        pipeline.track()
        intent, transfer = parse_intent(request.intent), Transfer.objects.latest("created_at")
        assert verify(request.signed_request, intent, request.policy).requester
        assert next(iter(intent.gas_for), None) == transfer.gas_for
        assert list_own_moves(intent) or not intent.gas_for, "a node would refuse the mark"
        assert backend.get(transfer.pk)["creditable"] is False
        parts = transfer.transaction_hash, "", transfer.account.address, transfer.recipient
        record_block([Movement(*map(str.lower, parts), transfer.amount)])
        return Deposit.objects.get(transaction_hash=transfer.transaction_hash)

    addresses.watch_next_addresses()
    adopt(backend.wallet, 0, 0)
    _, (customer,) = backend.create_wallet()
    assert reason(deposit(customer)) is None
    assert reason(deposit(customer, sender=pipeline.sender)) == "unknown_transfer"
    assert reason(deposit(pipeline.sender)) == "own_address"
    for is_gas, expected in ((False, None), (True, "gas")):
        pipeline.create(to=customer, asset="ETH", is_gas=is_gas)
        assert reason(arrive()) == expected
        backend.create(destination=output(customer), **(GAS if is_gas else {}))
        assert reason(arrive()) == expected
    TssRequest.objects.update(note_details="")
    older = serialize_deposits(Deposit.objects.filter(internal=True))
    assert {each["not_creditable_reason"] for each in older} == {"gas", "unknown_transfer"}
    # A token cannot be gas, so its transfer needs no mark.
    Transfer.objects.update(token=TOKEN)
    older = serialize_deposits(Deposit.objects.filter(internal=True))
    assert [each["creditable"] for each in older].count(True) == 2
    TssRequest.objects.filter(type="KeyGen").update(type="Import")
    assert reason(deposit(pipeline.sender)) is None


def test_only_the_coin_for_another_address_of_the_vault_can_be_gas(backend, pipeline, monkeypatch):
    valid = {"to": backend.address, "asset": "ETH", "is_gas": True, "external_id": "gas"}
    for change in ({"to": RECIPIENT}, {"to": pipeline.sender}, {"asset": "USDC"}, {"is_gas": "yes"}):
        assert pipeline.post(**valid | change).error == (400, 2006, "is_gas"), change
    for kind in ("transfer", "contract_call", "message_sign"):
        assert backend.post(kind, **GAS).error == (400, 2006, "category_names")

    assert pipeline.post(**valid).json["transfer_id"] == pipeline.post(**valid).json["transfer_id"]
    assert pipeline.post(**valid | {"is_gas": False}).error == (400, 2040, "external_id")
    terms = {"request_id": "cobo", "destination": output(pipeline.sender)}
    assert backend.create(**terms, **GAS) == backend.create(**terms, **GAS)
    assert backend.post(**terms).error[1] == 12009
    monkeypatch.setattr(gas, "MAX_GAS_INDEX", 99)
    assert pipeline.post(**valid).error == (400, 2006, "is_gas")
