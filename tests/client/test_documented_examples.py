"""The Python examples of the manual's pages on transfers, approvers and webhooks run as printed."""

import sys
from concurrent.futures import ThreadPoolExecutor
from http.server import HTTPServer

import httpx2
import pytest

import client
from foundation.events.models import WebhookEndpoint
from tests.client.conftest import ClientWorld
from tests.live.chains.external_clients import docs_code_blocks
from tests.quorate.payments.conftest import RECIPIENT, pipeline
from tests.quorate.webhooks.conftest import deliver
from tests.tss.simulation import SYSTEM
from vaults.services import generate_api_key

__all__ = ["pipeline"]


@pytest.fixture(autouse=True)
def _installed_client(monkeypatch):
    monkeypatch.setitem(sys.modules, "quorate_client", client)


@pytest.mark.paired
@pytest.mark.parametrize("page", ["api/transfers.md", "operators/approvers.md"])
def test_the_first_transfer(pipeline, monkeypatch, capsys, page):
    def pay(respond):
        if pipeline.chain.mined() == [] and world.seen[-2].method == "POST":
            pipeline.sign()
            pipeline.settle()
        return respond()

    scopes = ("mpc_vault.read", "mpc_key_group.read", "payment.create")
    organisation = pipeline.coordinator.organisation
    secret = generate_api_key(actor=SYSTEM, organisation=organisation, name="pay", scopes=scopes).secret
    world = ClientWorld(pipeline.coordinator, secret, [lambda respond: respond(), *[pay] * 10])
    monkeypatch.setattr(client, "Quorate", lambda url, key, response_key: world.client(key=key))
    name = pipeline.coordinator.vault.name
    names = {"API_SECRET": secret, "RESPONSE_KEY": "", "RECIPIENT": RECIPIENT}
    example = docs_code_blocks(page, "python", {})[0].replace("Treasury", name)
    if page == "operators/approvers.md":
        names = {
            "vault": world.client(key=secret).vault(name),
            "SECOND_ADDRESS": pipeline.sender,
            "EXCHANGE_ADDRESS": RECIPIENT,
        }
        example = example.replace('"50"', '"0.5"')
    exec(example, names)  # noqa: S102
    assert capsys.readouterr().out == "Confirmed\n"


def test_the_webhook_consumer(world, monkeypatch, capsys):
    def answer_two_requests(server):
        api, url, type = world.client(), f"http://127.0.0.1:{server.server_port}/", "wallets.mpc.tss_request"
        id = api.post("/webhooks/endpoints", {"url": url, "subscribed_events": [f"{type}.*"]})["endpoint_id"]
        monkeypatch.setenv("WEBHOOK_KEY", api.get(f"/webhooks/endpoints/{id}/secret")["public_key"])
        api.post("/webhooks/events/trigger", {"event_type": f"{type}.succeeded", "endpoint_id": id})
        server.timeout = 60
        with server, ThreadPoolExecutor(1) as pool:
            for _ in range(2):
                pool.submit(server.handle_request)
            deliver(WebhookEndpoint.objects.get())
            assert httpx2.post(url, content=b"{}", trust_env=False).status_code == 400

    monkeypatch.setattr(HTTPServer, "serve_forever", answer_two_requests)
    exec(docs_code_blocks("api/webhooks.md", "python", {"8080": "0"})[0], {})  # noqa: S102
    assert capsys.readouterr().out == "wallets.mpc.tss_request.succeeded Success\n"
