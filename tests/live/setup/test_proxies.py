"""The example nginx and Caddy configurations pass traffic unchanged and without buffering."""

import json
import re
import ssl
from http.client import HTTPSConnection

import pytest
import requests

from config.settings.base import MAX_BODY_BYTES
from tests.quorate.accounts.authenticator import Authenticator
from tests.vaults.client import Client, now_ms

pytestmark = pytest.mark.story

# No test waits so long: an answer that is held back ends it as a failure.
_HELD_BACK_S = 30


@pytest.fixture(params=["nginx", "caddy"])
def proxied_machine(machine, setup_output, request):
    """The machine, with the reverse proxy running at the coordinator's public URL."""
    with machine.proxy(request.param):
        yield machine


@pytest.fixture
def client(setup_output):
    (secret,) = re.findall(r"^ +([0-9a-f]{64})$", setup_output, re.M)
    return Client(secret)


def exchange(machine, method, target, body=b"", headers=()):
    """Return the response with its body unread. `target` is sent verbatim, without normalization."""
    context = ssl.create_default_context(cafile=str(machine.certificate))
    connection = HTTPSConnection("localhost", machine.proxy_port, timeout=_HELD_BACK_S, context=context)
    connection.request(method, target, body, dict(headers))
    return connection.getresponse()


def send(machine, call, **headers):
    target = call.path + (f"?{call.query}" if call.query else "")
    with exchange(machine, call.method, target, call.body, call.headers | headers) as answer:
        return answer.status, json.loads(answer.read())


@pytest.mark.parametrize("path", ["/vaults/a%2Fb/policy", "/vaults/%7Ea%2fb//policy"])
def test_the_proxy_forwards_percent_encoded_paths_unchanged(proxied_machine, client, path):
    # A path that was changed on the way would not fit its signature, which is looked at first: 401.
    status, _ = send(proxied_machine, client.sign("GET", path))
    assert status == 404


def test_query_and_body_arrive_as_they_were_sent(proxied_machine, client):
    status, answer = send(
        proxied_machine,
        client.sign("GET", "/wallets/mpc/vaults", query="vault_type=Org%2dControlled&limit=1&after="),
    )
    assert (status, answer["data"]) == (200, answer["data"])
    body = b'{ "name" : "K\\u00e4se",\n"vault_type":"Org-Controlled", "x": [1.0, 1e2] }'
    assert send(proxied_machine, client.sign("POST", "/wallets/mpc/vaults", body=body))[0] != 401


def test_an_event_arrives_while_the_stream_is_open(proxied_machine, client):
    call = client.sign("GET", "/events/stream")
    with exchange(proxied_machine, "GET", call.path, headers=call.headers) as stream:
        assert stream.status == 200
        name = f"Vault {now_ms()}"
        vault = {"name": name, "vault_type": "Org-Controlled"}
        assert send(proxied_machine, client.sign("POST", "/wallets/mpc/vaults", body=vault))[0] == 201
        lines = iter(stream.readline, b"")
        assert any(line.startswith(b"data:") and name.encode() in line for line in lines)


def test_the_proxy_forwards_node_requests_up_to_the_body_limit_of_the_coordinator(proxied_machine):
    with exchange(proxied_machine, "POST", "/node/v1/sync", b"x" * MAX_BODY_BYTES) as answer:
        # This is the coordinator's own response: the whole body arrived, but it is not signed.
        assert (answer.status, answer.headers["Content-Type"]) == (401, "application/json")


@pytest.mark.parametrize(("allowed", "status"), [("127.0.0.1", 200), ("203.0.113.7", 401)])
def test_a_forged_x_forwarded_for_header_is_ignored(proxied_machine, allowed, status):
    made = proxied_machine.manage(f"create_api_key --name forged --valid-ips {allowed}")
    call = Client(made["api_secret"]).sign("GET", "/developers/api_key_info")
    assert (
        send(proxied_machine, call, **{"X-Forwarded-For": "203.0.113.7", "X-Forwarded-Proto": "http"})[0]
        == status
    )


def test_people_log_in_and_register_a_passkey_for_an_origin_with_a_port(proxied_machine):
    code = proxied_machine.manage("recover_account --username ann")["code"]
    browser = requests.Session()
    browser.verify, browser.trust_env = str(proxied_machine.certificate), False
    browser.headers["Origin"] = proxied_machine.url
    page = f"{proxied_machine.url}/account/recover"

    def post(path, **options):
        return browser.post(
            f"{proxied_machine.url}{path}",
            headers={"X-CSRFToken": browser.cookies["csrftoken"], "Referer": page},
            allow_redirects=False,
            **options,
        )

    assert browser.get(page).status_code == 200
    answer = post("/account/recover", data={"code": code, "password": "a long one, of this test"})
    assert answer.status_code == 302, answer.text
    options = post("/account/passkeys/options", json={}).json()
    authenticator = Authenticator(origin=proxied_machine.url)
    registered = post(
        "/account/passkeys/register", json={"label": "key", "credential": authenticator.register(options)}
    )
    assert registered.status_code == 200, registered.text
    assert browser.get(f"{proxied_machine.url}/admin/").status_code == 200
