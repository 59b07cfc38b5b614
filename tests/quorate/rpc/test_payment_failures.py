"""JSON-RPC payments that fail, get stuck or are replaced never pay twice or block their account."""

import pytest

from quorate.rpc import broadcast
from quorate.rpc.models import Asked
from tests.quorate.rpc.conftest import VaultRpcClient
from tests.quorate.rpc.test_payments import PAYMENT
from tests.tss.simulation import SYSTEM, reload_request
from tss.ceremonies import supervisor
from tss.models import State, TssRequest
from tss.services import replace_request, retry_request

pytestmark = pytest.mark.paired

OTHER = PAYMENT | {"value": "0x2"}


def fail_newest_request(tool: VaultRpcClient) -> TssRequest:
    """Approve the newest request and fail it until it is no longer retried automatically."""
    request = tool.site.approve(TssRequest.objects.filter(type="Sign").latest("created_at"))
    while request.state in (State.APPROVED, State.RUNNING):
        supervisor.fail_ceremony(tool.site.start(request), actor=SYSTEM, reason="node A is away", blamed=[])
        request = reload_request(request)
    assert (request.state, request.retryable) == (State.FAILED, True)
    return request


def test_the_same_command_tries_again_what_the_nodes_could_not_sign(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    request = fail_newest_request(rpc_client)
    assert "the holders' nodes are at it" in rpc_client.ask("eth_sendTransaction", PAYMENT)[1]
    request.refresh_from_db()
    assert request.state == State.APPROVED
    rpc_client.site.sign(rpc_client.site.start(request))
    assert rpc_client.ask("eth_sendTransaction", PAYMENT).startswith("0x")
    assert TssRequest.objects.filter(type="Sign").count() == len(rpc_client.network.sent) == 1


def test_what_cannot_be_tried_again_is_asked_for_anew(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    request = fail_newest_request(rpc_client)
    TssRequest.objects.filter(pk=request.pk).update(expires_at=request.created_at)
    assert "Waits for approval" in rpc_client.ask("eth_sendTransaction", PAYMENT)[1]
    assert TssRequest.objects.filter(type="Sign").count() == 2


def test_what_failed_keeps_no_other_payment_waiting(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    failed = fail_newest_request(rpc_client)
    assert "Waits for approval" in rpc_client.ask("eth_sendTransaction", OTHER)[1]
    # Somebody tries the first one again all the same.
    rpc_client.site.sign(rpc_client.site.start(retry_request(actor=SYSTEM, request=failed)))
    broadcast.broadcast_due()
    assert not rpc_client.network.sent
    rpc_client.decide()
    assert rpc_client.ask("eth_sendTransaction", OTHER).startswith("0x")


def test_the_tool_gets_the_hash_that_was_mined(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    rpc_client.network.status = ""
    stuck = rpc_client.decide()
    first = rpc_client.ask("eth_sendTransaction", PAYMENT)
    replace_request(actor=rpc_client.site.actor, request=stuck)
    rpc_client.decide()
    broadcast.broadcast_due()
    faster = rpc_client.ask("eth_sendTransaction", PAYMENT)
    assert faster != first
    for mined in (first, faster):
        rpc_client.network.mined = {mined}
        assert rpc_client.ask("eth_sendTransaction", PAYMENT) == mined
    # Whoever has seen the receipt pays again.
    assert rpc_client.ask("eth_getTransactionReceipt", faster)
    assert "Waits for approval" in rpc_client.ask("eth_sendTransaction", PAYMENT)[1]


def test_what_was_called_off_is_no_payment(rpc_client: VaultRpcClient) -> None:
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    rpc_client.network.status = ""
    stuck = rpc_client.decide()
    hash = rpc_client.ask("eth_sendTransaction", PAYMENT)
    nothing = replace_request(actor=rpc_client.site.actor, request=stuck, call_off=True)
    rpc_client.decide()
    broadcast.broadcast_due()
    # Either may still be mined.
    assert rpc_client.ask("eth_sendTransaction", PAYMENT) == hash
    rpc_client.network.mined.add(Asked.objects.get(request=nothing).transaction_hash)
    assert rpc_client.ask("eth_sendTransaction", PAYMENT) == (
        4001,
        f"User denied: it was called off by request {nothing.id}.",
    )
    assert "Waits for approval" in rpc_client.ask("eth_sendTransaction", PAYMENT)[1]
