"""After a restore, the comparison with the chain also finds a lost transfer that is not mined yet."""

import httpx2
import pytest
from django.conf import settings
from django.utils import timezone

from quorate.bitcoin import provider
from quorate.bitcoin.models import BitcoinAttempt
from quorate.bitcoin.transfers.restore import explain_unknown_spends
from quorate.networks.providers import failover
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import VaultRestore
from tests.quorate.bitcoin.conftest import NETWORK

pytestmark = pytest.mark.paired
SPENDER, COIN = "ab" * 32, f"{'cd' * 32}:1"


@pytest.mark.security
def test_an_unknown_spend_is_found_in_the_mempool_and_does_not_escape_into_an_unread_block(bitcoin):
    bitcoin.fund("1")
    restore = VaultRestore(vault=bitcoin.vault, complete_until=timezone.now(), entered_at=timezone.now())
    transfer = bitcoin.send()
    assert (len(bitcoin.node.mempool), explain_unknown_spends(restore)) == (1, "")
    txid = transfer.attempts.get().transaction_hash
    BitcoinAttempt.objects.all().delete()
    assert explain_unknown_spends(restore).endswith(f"transaction {txid}.")
    bitcoin.node.mine()
    assert "has not caught up" in explain_unknown_spends(restore)


def error(code):
    return httpx2.Response(500, json={"error": {"code": code, "message": "No."}})


def result(spender):
    return httpx2.Response(200, json={"result": [{"spendingtxid": spender}]})


@pytest.mark.parametrize(
    ("responses", "found"),
    [
        ([error(-32601)], None),
        ([httpx2.Response(403)], None),
        ([error(-32601), result(None), httpx2.Response(502), result(SPENDER)], {SPENDER}),
        ([error(-28), httpx2.Response(502), result("no hash")], None),
    ],
    ids=["no method", "not allowed", "one has it", "outage"],
)
def test_every_url_is_asked_and_one_must_be_able_to_tell(monkeypatch, responses, found):
    urls = [f"http://{number}.example" for number in range(len(responses))]
    transport = httpx2.MockTransport(lambda request: responses[int(request.url.host[0])])
    monkeypatch.setitem(settings.QUORATE, "BITCOIN_NODES", {NETWORK: urls})
    monkeypatch.setattr(failover, "_client", lambda: httpx2.Client(transport=transport))
    monkeypatch.setattr(provider.BitcoinProvider, "_verify_chain", lambda self, url: None)
    find = provider.BitcoinProvider(NETWORK).find_mempool_spenders
    if found is None:
        with pytest.raises(ProviderUnavailable):
            find([COIN])
    else:
        assert find([COIN]) == found
