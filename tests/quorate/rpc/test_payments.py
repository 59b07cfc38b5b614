"""A JSON-RPC payment is requested by a client, approved by the holders, and broadcast once."""

import pytest
from django.conf import settings

from chains.decoders import rlp
from chains.decoders.ethereum import EvmTransaction
from quorate.rpc import broadcast
from quorate.rpc.models import Asked
from quorate.webhooks.models import OutboxEvent
from tests.quorate.rpc.conftest import VaultRpcClient
from tests.tss.simulation import reload_request
from tss.models import TssRequest
from tss.reports.timeline import build_timeline
from tss.services import replace_request

pytestmark = pytest.mark.paired

PAYEE = "0x52908400098527886e0f7030069857d2e4169ee7"
PAYMENT = {"to": PAYEE, "value": "0x1"}


def test_it_pays_once_however_often_it_is_asked_for(rpc_client: VaultRpcClient) -> None:
    first = rpc_client.ask("eth_accounts")[0]
    code, text = rpc_client.ask("eth_sendTransaction", PAYMENT)
    (request,) = TssRequest.objects.filter(type="Sign")
    assert code == -32002
    assert request.id in text
    assert "run the same command again; it pays once" in text
    # cast computes these anew each time, and writes the account otherwise.
    again = PAYMENT | {"from": first.lower(), "nonce": "0x0", "gas": "0x5209", "maxFeePerGas": "0x2"}
    assert rpc_client.ask("eth_sendTransaction", again)[0] == -32002
    rpc_client.decide()
    hash = rpc_client.ask("eth_sendTransaction", again)
    (sent,) = rpc_client.network.sent
    assert sent[0] == 2
    rpc_client.network.status = ""
    assert rpc_client.ask("eth_getTransactionReceipt", hash) is None
    assert rpc_client.ask("eth_sendTransaction", PAYMENT) == hash
    rpc_client.network.status = "0x1"
    assert rpc_client.ask("eth_getTransactionReceipt", hash)["blockNumber"] == "0x11"
    assert TssRequest.objects.filter(type="Sign").count() == 1
    # Whoever has seen the receipt pays again.
    assert rpc_client.ask("eth_sendTransaction", PAYMENT)[0] == -32002
    (_, second) = TssRequest.objects.filter(type="Sign").order_by("created_at")
    assert second.description == "Asked for with the key of deploy script"


def test_what_is_left_out_is_filled_in(rpc_client: VaultRpcClient) -> None:
    rpc_client.network.sent.append(b"an earlier one")
    rpc_client.ask("eth_sendTransaction", PAYMENT | {"nonce": "0x0", "data": "0x", "input": "0xabcd"})
    message = TssRequest.objects.get(type="Sign")
    payment = EvmTransaction.parse(bytes.fromhex(_message(message)))
    # By three times today's fee, for people take their time.
    assert payment == EvmTransaction(
        2, 1, 4 * 10**9, 21_000, bytes.fromhex(PAYEE[2:]), 1, b"\xab\xcd", chain_id=1, tip=10**9
    )


def _message(request: TssRequest) -> str:
    from tss.documents import parse_intent

    batch = parse_intent(request.intent).sign
    assert batch is not None
    return batch.items[0].message.hex()


def test_who_sends_it_himself_gets_the_signed_payment(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    assert "comes first" in rpc_client.ask("eth_signTransaction", PAYMENT)[1]
    # With a nonce of his own it is nobody's rival.
    mine = PAYMENT | {"nonce": "0x7"}
    assert "Waits for approval" in rpc_client.ask("eth_signTransaction", mine)[1]
    rpc_client.decide()
    signed = bytes.fromhex(rpc_client.ask("eth_signTransaction", mine)[2:])
    assert (signed[0], rlp.decode(signed[1:])[1], rlp.decode(signed[1:])[6]) == (2, b"\7", b"\1")
    broadcast.broadcast_due()
    assert not rpc_client.network.sent


def test_who_signs_the_same_after_it_was_mined_means_another_payment(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_signTransaction", PAYMENT)
    rpc_client.decide()
    signed = rpc_client.ask("eth_signTransaction", PAYMENT)
    assert rpc_client.ask("eth_signTransaction", PAYMENT) == signed
    rpc_client.network.mined.add(rpc_client.network.eth_sendRawTransaction(signed))
    assert "Waits for approval" in rpc_client.ask("eth_signTransaction", PAYMENT)[1]


def test_one_payment_of_an_account_waits_at_a_time(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    code, text = rpc_client.ask("eth_sendTransaction", PAYMENT | {"value": "0x2"})
    assert (code, "comes first" in text) == (-32002, True)
    # The same once more, and meant so.
    assert "comes first" in rpc_client.ask("eth_sendTransaction", PAYMENT, **{"Idempotency-Key": "2"})[1]
    assert rpc_client.decide("reject").state == "Rejected"
    assert "Waits for approval" in rpc_client.ask("eth_sendTransaction", PAYMENT | {"value": "0x2"})[1]
    code, text = rpc_client.ask("eth_sendTransaction", PAYMENT)
    assert (code, text.startswith("User denied")) == (4001, True)


def test_what_is_approved_later_is_sent_without_the_tool(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    rpc_client.decide()
    rpc_client.network.away = True
    broadcast.broadcast_due()
    assert "does not answer" in rpc_client.ask("eth_sendTransaction", PAYMENT)[1]
    rpc_client.network.away = False
    broadcast.broadcast_due()
    assert len(rpc_client.network.sent) == 1
    assert rpc_client.ask("eth_sendTransaction", PAYMENT) == Asked.objects.get().transaction_hash
    rpc_client.network.refuses = "insufficient funds"
    rpc_client.ask("eth_sendTransaction", PAYMENT | {"value": "0x2"})
    rpc_client.decide()
    code, text = rpc_client.ask("eth_sendTransaction", PAYMENT | {"value": "0x2"})
    assert (code, "insufficient funds" in text) == (4100, True)


@pytest.mark.parametrize(("status", "kind"), [("0x1", "mined"), ("0x0", "failed")])
def test_people_and_webhooks_hear_what_became_of_it(
    rpc_client: VaultRpcClient, status: str, kind: str
) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    request = rpc_client.decide()
    rpc_client.network.status = ""
    for _ in range(2):
        broadcast.broadcast_due()
        broadcast.poll_receipts()
    rpc_client.network.status = status
    Asked.objects.update(look_at=request.created_at)
    for _ in range(2):
        broadcast.poll_receipts()
    told = [
        each
        for each in build_timeline(reload_request(request))["entries"]
        if each["kind"].startswith("payment_")
    ]
    assert [each["kind"] for each in told] == ["payment_sent", f"payment_{kind}"]
    assert told[1]["detail"]["reason"].startswith("block 17")
    events = OutboxEvent.objects.filter(type__startswith="quorate.payment.").order_by("sequence")
    assert [each.type for each in events] == ["quorate.payment.sent", f"quorate.payment.{kind}"]
    assert events[0].data["transaction_hash"] == told[0]["detail"]["reason"]


def test_what_replaces_a_stuck_payment_is_sent_too(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    stuck = rpc_client.decide()
    broadcast.broadcast_due()
    replace_request(actor=rpc_client.site.actor, request=stuck, call_off=True)
    rpc_client.decide()
    for _ in range(2):
        broadcast.broadcast_due()
    nonces_and_values = [
        (each[1], each[6]) for each in (rlp.decode(sent[1:]) for sent in rpc_client.network.sent)
    ]
    assert nonces_and_values == [(b"", b"\1"), (b"", b"")]


def test_what_ended_long_ago_is_no_repeat(
    rpc_client: VaultRpcClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also where nobody has asked for the receipt, or come back to hear of the rejection."""
    for decision in ("approve", "reject"):
        rpc_client.ask("eth_sendTransaction", PAYMENT)
        rpc_client.decide(decision)
        broadcast.broadcast_due()
        with monkeypatch.context() as later:
            later.setitem(settings.QUORATE, "IDEMPOTENCY_S", -1)
            assert "Waits for approval" in rpc_client.ask("eth_sendTransaction", PAYMENT)[1]
        rpc_client.decide("reject")
        assert rpc_client.ask("eth_sendTransaction", PAYMENT)[0] == 4001
    assert TssRequest.objects.filter(type="Sign").count() == 4


@pytest.mark.parametrize(
    ("changes", "code", "named"),
    [
        ({"chainId": "0x5"}, -32602, "chain 5"),
        ({"from": PAYEE}, -32602, "none of this vault's"),
        ({"to": "0x12"}, -32602, "to: must have 20 bytes"),
        ({"value": "lots"}, -32602, "value"),
        ({"data": "0x01", "input": "0x02"}, -32602, "differ"),
        ({"blobs": []}, -32602, "blobs"),
        ({"type": "0x4"}, -32602, "type"),
        ({"data": "0xdead"}, -32000, "execution reverted"),
    ],
    ids=lambda value: str(value)[:30],
)
def test_what_cannot_be_paid_is_no_request(
    rpc_client: VaultRpcClient, changes: dict[str, str], code: int, named: str
) -> None:
    answered, text = rpc_client.ask("eth_sendTransaction", PAYMENT | changes)
    assert (answered, named in text) == (code, True)
    assert not TssRequest.objects.filter(type="Sign").exists()
