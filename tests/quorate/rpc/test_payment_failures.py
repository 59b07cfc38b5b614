"""JSON-RPC payments that fail, get stuck or are replaced never pay twice or block their account."""

import pytest

from quorate.rpc import broadcast
from quorate.rpc.models import Asked
from tests.quorate.rpc.conftest import Tool
from tests.quorate.rpc.test_payments import PAYMENT
from tests.tss.simulation import SYSTEM, fresh
from tss.ceremonies import supervisor
from tss.models import State, TssRequest
from tss.services import replace_request, retry_request

pytestmark = pytest.mark.paired

OTHER = PAYMENT | {"value": "0x2"}


def fail(tool: Tool) -> TssRequest:
    """Approve the newest request and fail it until it is no longer retried automatically."""
    request = tool.site.approve(TssRequest.objects.filter(type="Sign").latest("created_at"))
    while request.state in (State.APPROVED, State.RUNNING):
        supervisor.fail(tool.site.start(request), actor=SYSTEM, reason="node A is away", blamed=[])
        request = fresh(request)
    assert (request.state, request.retryable) == (State.FAILED, True)
    return request


def test_the_same_command_tries_again_what_the_nodes_could_not_sign(tool: Tool) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    request = fail(tool)
    assert "the holders' nodes are at it" in tool.ask("eth_sendTransaction", PAYMENT)[1]
    request.refresh_from_db()
    assert request.state == State.APPROVED
    tool.site.sign(tool.site.start(request))
    assert tool.ask("eth_sendTransaction", PAYMENT).startswith("0x")
    assert TssRequest.objects.filter(type="Sign").count() == len(tool.network.sent) == 1


def test_what_cannot_be_tried_again_is_asked_for_anew(tool: Tool) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    request = fail(tool)
    TssRequest.objects.filter(pk=request.pk).update(expires_at=request.created_at)
    assert "Waits for approval" in tool.ask("eth_sendTransaction", PAYMENT)[1]
    assert TssRequest.objects.filter(type="Sign").count() == 2


def test_what_failed_keeps_no_other_payment_waiting(tool: Tool) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    failed = fail(tool)
    assert "Waits for approval" in tool.ask("eth_sendTransaction", OTHER)[1]
    # Somebody tries the first one again all the same.
    tool.site.sign(tool.site.start(retry_request(actor=SYSTEM, request=failed)))
    broadcast.send_due()
    assert not tool.network.sent
    tool.decide()
    assert tool.ask("eth_sendTransaction", OTHER).startswith("0x")


def test_the_tool_gets_the_hash_that_was_mined(tool: Tool) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    tool.network.status = ""
    stuck = tool.decide()
    first = tool.ask("eth_sendTransaction", PAYMENT)
    replace_request(actor=tool.site.actor, request=stuck)
    tool.decide()
    broadcast.send_due()
    faster = tool.ask("eth_sendTransaction", PAYMENT)
    assert faster != first
    for mined in (first, faster):
        tool.network.mined = {mined}
        assert tool.ask("eth_sendTransaction", PAYMENT) == mined
    # Whoever has seen the receipt pays again.
    assert tool.ask("eth_getTransactionReceipt", faster)
    assert "Waits for approval" in tool.ask("eth_sendTransaction", PAYMENT)[1]


def test_what_was_called_off_is_no_payment(tool: Tool) -> None:
    tool.ask("eth_sendTransaction", PAYMENT)
    tool.network.status = ""
    stuck = tool.decide()
    hash = tool.ask("eth_sendTransaction", PAYMENT)
    nothing = replace_request(actor=tool.site.actor, request=stuck, call_off=True)
    tool.decide()
    broadcast.send_due()
    # Either may still be mined.
    assert tool.ask("eth_sendTransaction", PAYMENT) == hash
    tool.network.mined.add(Asked.objects.get(request=nothing).transaction_hash)
    assert tool.ask("eth_sendTransaction", PAYMENT) == (
        4001,
        f"User denied: it was called off by request {nothing.id}.",
    )
    assert "Waits for approval" in tool.ask("eth_sendTransaction", PAYMENT)[1]
