"""The tutorial's program receives the webhooks of requests that ended before it started."""

import json
import re
from http.server import HTTPServer
from threading import Thread

from foundation.events.models import WebhookEndpoint
from product import ROOT
from tests.quorate.webhooks.conftest import deliver


def test_the_receiver_prints_the_earlier_key_generation(world, monkeypatch, tmp_path, capsys):
    (program,) = re.findall(r"^```python\n(.*?)^```", (ROOT / "docs/tutorial.md").read_text(), re.M | re.S)
    state = tmp_path / "quickstart.json"
    state.write_text(json.dumps(dict.fromkeys(("base_url", "api_secret", "response_public_key"), "")))
    serve = HTTPServer.serve_forever

    def serve_due_events(server):
        with server:
            Thread(target=serve, args=(server,)).start()
            try:
                deliver(WebhookEndpoint.objects.get())
            finally:
                server.shutdown()

    monkeypatch.setattr(HTTPServer, "serve_forever", serve_due_events)
    monkeypatch.setattr("client.Quorate", lambda *_: world.client())
    exec(program.replace("var/quickstart/quickstart.json", str(state)), {})  # noqa: S102
    assert capsys.readouterr().out == f"{world.coordinator.vault.name} KeyGen Success\n"
