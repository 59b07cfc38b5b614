"""A JSON-RPC payment is requested by a client, approved by the holders, and broadcast once."""

import pytest
from django.conf import settings

from chains.decoders import rlp
from chains.decoders.ethereum import Transaction
from quorate.rpc import broadcast
from quorate.rpc.models import Asked
from quorate.webhooks.models import OutboxEvent
from tests.quorate.rpc.conftest import Tool
from tests.tss.simulation import fresh
from tss.models import TssRequest
from tss.reports.timeline import timeline
from tss.services import replace_request

pytestmark = pytest.mark.paired

PAYEE = "0x52908400098527886e0f7030069857d2e4169ee7"
PAYMENT = {"to": PAYEE, "value": "0x1"}


def test_it_pays_once_however_often_it_is_asked_for(tool: Tool) -> None:
    first = tool.ask("eth_accounts")[0]
    code, text = tool.ask("eth_sendTransaction", PAYMENT)
    (request,) = TssRequest.objects.filter(type="Sign")
    assert code == -32002
    assert request.id in text
    assert "run the same command again; it pays once" in text
    # cast computes these anew each time, and writes the account otherwise.
    again = PAYMENT | {"from": first.lower(), "nonce": "0x0", "gas": "0x5209", "maxFeePerGas": "0x2"}
    assert tool.ask("eth_sendTransaction", again)[0] == -32002
    tool.decide()
    hash = tool.ask("eth_sendTransaction", again)
    (sent,) = tool.network.sent
    assert sent[0] == 2
    tool.network.status = ""
    assert tool.ask("eth_getTransactionReceipt", hash) is None
    assert tool.ask("eth_sendTransaction", PAYMENT) == hash
    tool.network.status = "0x1"
    assert tool.ask("eth_getTransactionReceipt", hash)["blockNumber"] == "0x11"
    assert TssRequest.objects.filter(type="Sign").count() == 1
    # Whoever has seen the receipt pays again.
    assert tool.ask("eth_sendTransaction", PAYMENT)[0] == -32002
    (_, second) = TssRequest.objects.filter(type="Sign").order_by("created_at")
    assert second.description == "Asked for with the key of deploy script"


def test_what_is_left_out_is_filled_in(tool: Tool) -> None:
    tool.network.sent.append(b"an earlier one")
    tool.ask("eth_sendTransaction", PAYMENT | {"nonce": "0x0", "data": "0x", "input": "0xabcd"})
    message = TssRequest.objects.get(type="Sign")
    payment = Transaction.parse(bytes.fromhex(_message(message)))
    # By three times today's fee, for people take their time.
    assert payment == Transaction(
        2, 1, 4 * 10**9, 21_000, bytes.fromhex(PAYEE[2:]), 1, b"\xab\xcd", chain_id=1, tip=10**9
    )


def _message(request: TssRequest) -> str:
    from tss.documents import intent_of

    batch = intent_of(request.intent).sign
    assert batch is not None
    return batch.items[0].message.hex()


def test_who_sends_it_himself_gets_the_signed_payment(tool: Tool) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    assert "comes first" in tool.ask("eth_signTransaction", PAYMENT)[1]
    # With a nonce of his own it is nobody's rival.
    mine = PAYMENT | {"nonce": "0x7"}
    assert "Waits for approval" in tool.ask("eth_signTransaction", mine)[1]
    tool.decide()
    signed = bytes.fromhex(tool.ask("eth_signTransaction", mine)[2:])
    assert (signed[0], rlp.decode(signed[1:])[1], rlp.decode(signed[1:])[6]) == (2, b"\7", b"\1")
    broadcast.send_due()
    assert not tool.network.sent


def test_who_signs_the_same_after_it_was_mined_means_another_payment(tool: Tool) -> None:
    tool.ask("eth_signTransaction", PAYMENT)
    tool.decide()
    signed = tool.ask("eth_signTransaction", PAYMENT)
    assert tool.ask("eth_signTransaction", PAYMENT) == signed
    tool.network.mined.add(tool.network.eth_sendRawTransaction(signed))
    assert "Waits for approval" in tool.ask("eth_signTransaction", PAYMENT)[1]


def test_one_payment_of_an_account_waits_at_a_time(tool: Tool) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    code, text = tool.ask("eth_sendTransaction", PAYMENT | {"value": "0x2"})
    assert (code, "comes first" in text) == (-32002, True)
    # The same once more, and meant so.
    assert "comes first" in tool.ask("eth_sendTransaction", PAYMENT, **{"Idempotency-Key": "2"})[1]
    assert tool.decide("reject").state == "Rejected"
    assert "Waits for approval" in tool.ask("eth_sendTransaction", PAYMENT | {"value": "0x2"})[1]
    code, text = tool.ask("eth_sendTransaction", PAYMENT)
    assert (code, text.startswith("User denied")) == (4001, True)


def test_what_is_approved_later_is_sent_without_the_tool(tool: Tool) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    tool.decide()
    tool.network.away = True
    broadcast.send_due()
    assert "does not answer" in tool.ask("eth_sendTransaction", PAYMENT)[1]
    tool.network.away = False
    broadcast.send_due()
    assert len(tool.network.sent) == 1
    assert tool.ask("eth_sendTransaction", PAYMENT) == Asked.objects.get().transaction_hash
    tool.network.refuses = "insufficient funds"
    tool.ask("eth_sendTransaction", PAYMENT | {"value": "0x2"})
    tool.decide()
    code, text = tool.ask("eth_sendTransaction", PAYMENT | {"value": "0x2"})
    assert (code, "insufficient funds" in text) == (4100, True)


@pytest.mark.parametrize(("status", "kind"), [("0x1", "mined"), ("0x0", "failed")])
def test_people_and_webhooks_hear_what_became_of_it(tool: Tool, status: str, kind: str) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    request = tool.decide()
    tool.network.status = ""
    for _ in range(2):
        broadcast.send_due()
        broadcast.follow()
    tool.network.status = status
    Asked.objects.update(look_at=request.created_at)
    for _ in range(2):
        broadcast.follow()
    told = [each for each in timeline(fresh(request))["entries"] if each["kind"].startswith("payment_")]
    assert [each["kind"] for each in told] == ["payment_sent", f"payment_{kind}"]
    assert told[1]["detail"]["reason"].startswith("block 17")
    events = OutboxEvent.objects.filter(type__startswith="quorate.payment.").order_by("sequence")
    assert [each.type for each in events] == ["quorate.payment.sent", f"quorate.payment.{kind}"]
    assert events[0].data["transaction_hash"] == told[0]["detail"]["reason"]


def test_what_replaces_a_stuck_payment_is_sent_too(tool: Tool) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    stuck = tool.decide()
    broadcast.send_due()
    replace_request(actor=tool.site.actor, request=stuck, call_off=True)
    tool.decide()
    for _ in range(2):
        broadcast.send_due()
    nonces_and_values = [(each[1], each[6]) for each in (rlp.decode(sent[1:]) for sent in tool.network.sent)]
    assert nonces_and_values == [(b"", b"\1"), (b"", b"")]


def test_what_ended_long_ago_is_no_repeat(tool: Tool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also where nobody has asked for the receipt, or come back to hear of the rejection."""
    for decision in ("approve", "reject"):
        tool.ask("eth_sendTransaction", PAYMENT)
        tool.decide(decision)
        broadcast.send_due()
        with monkeypatch.context() as later:
            later.setitem(settings.QUORATE, "IDEMPOTENCY_S", -1)
            assert "Waits for approval" in tool.ask("eth_sendTransaction", PAYMENT)[1]
        tool.decide("reject")
        assert tool.ask("eth_sendTransaction", PAYMENT)[0] == 4001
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
    tool: Tool, changes: dict[str, str], code: int, named: str
) -> None:
    answered, text = tool.ask("eth_sendTransaction", PAYMENT | changes)
    assert (answered, named in text) == (code, True)
    assert not TssRequest.objects.filter(type="Sign").exists()
