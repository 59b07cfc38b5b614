"""SSRF protection: forbidden destinations are rejected, however their address is written."""

import socket
from typing import Any

import pytest
from django.conf import settings as django_settings

from foundation.events.models import Attempt, WebhookEndpoint
from quorate.webhooks import ssrf
from tests.quorate.webhooks.conftest import deliver, delivery_states, emit
from tests.quorate.webhooks.receiver import Receiver
from tests.vaults.conftest import VAULT_CREATED, Tenant

# What production allows: no network that is not public.
PRODUCTION = {"WEBHOOK_NETWORKS": ()}

FORBIDDEN = [
    "https://127.0.0.1/",
    "https://127.8.8.8/",
    "https://[::1]/",
    "https://169.254.169.254/latest/meta-data/",
    "https://10.1.2.3/",
    "https://172.16.0.1/",
    "https://192.168.1.1/",
    "https://100.64.0.1/",
    "https://198.18.0.1/",
    "https://224.0.0.1/",
    "https://255.255.255.255/",
    "https://0.0.0.0/",
    "https://[::]/",
    "https://[fc00::1]/",
    "https://[fe80::1]/",
    "https://[fec0::1]/",
    "https://[ff02::1]/",
    "https://[4000::1]/",  # given to nobody
    "https://[::ffff:127.0.0.1]/",
    "https://[::ffff:a00:1]/",
    "https://[::127.0.0.1]/",
    "https://[64:ff9b::7f00:1]/",
    "https://[64:ff9b:1::a00:1]/",
    "https://[2002:7f00:1::1]/",
    "https://[2001:0:a:b::1]/",
    "https://localhost/",
    "https://LOCALHOST/",
    "https://hooks.localhost/",
]
MISSHAPEN = [
    "https://2130706433/",  # decimal
    "https://0x7f000001/",  # hexadecimal
    "https://0x7f.1/",
    "https://017700000001/",  # octal
    "https://0177.0.0.1/",
    "https://127.1/",
    "https://localhost./",
    "https://example.com./",
    "https://user@example.com/",
    "https://user:password@example.com/",
    "https://example.com@127.0.0.1/",
    "https://\uff11\uff12\uff17.0.0.1/",  # full-width digits
    "https://127\u30020\u30020\u30021/",  # ideographic full stops
    "https://b\u00fccher.example/",
    "https://example.com\\@127.0.0.1/",
    "https://example.com:22/",
    "https://example.com:6379/",
    "https://example.com:99999/",
    "https://example.com/#fragment",
    "https:///path",
    "https://[::1",
    "https://exa mple.com/",
    "https://example.com/\r\nX-Injected: 1",
    "http://example.com/",
    "http://example.com:8443/",
    "http://8.8.8.8:8443/",
    "ftp://example.com/",
    "file:///etc/passwd",
    "gopher://127.0.0.1:6379/_FLUSHALL",
    "//example.com/",
    "example.com",
    "https://" + "a" * 500 + ".com/",
]
ALLOWED = [
    "https://example.com/",
    "https://example.com:8443/a?b=c",
    "https://8.8.8.8/",
    "https://[2606:4700:4700::1111]/",
    "https://example.com/" + "a" * 480,
    "https://xn--bcher-kva.de/",
]


@pytest.fixture
def production(settings: Any) -> None:
    settings.QUORATE = django_settings.QUORATE | PRODUCTION


@pytest.mark.parametrize("url", FORBIDDEN + MISSHAPEN)
def test_url_validation_refuses_forbidden_and_malformed_urls(production: None, url: str) -> None:
    with pytest.raises(ssrf.ForbiddenUrlError):
        ssrf.validate_url(url)


@pytest.mark.core
@pytest.mark.parametrize(
    ("url", "why"),
    [
        ("ftp://example.com:443/", "must begin with https"),
        ("https://example.com/a\\b", "backslashes"),
        ("https://example.com/#", "fragment"),
        ("https://example.com/" + "a" * 481, "at most 500"),
        ("https://" + "a." * 126 + "com/", "DNS name"),
        ("http://127.0.0.1/", "port 80,"),
        ("https://8.8.8.8:9443/", "port 9443,"),
    ],
)
def test_a_url_with_a_single_defect_is_refused_with_that_reason(production: None, url: str, why: str) -> None:
    with pytest.raises(ssrf.ForbiddenUrlError, match=why):
        ssrf.validate_url(url)


def test_the_path_is_sent_as_it_was_written() -> None:
    assert ssrf.parse_target("https://example.com") == ssrf.WebhookTarget("https", "example.com", 443, "/")
    assert ssrf.parse_target("https://example.com:8443/a?b=c").path == "/a?b=c"


@pytest.mark.parametrize("url", ALLOWED)
def test_public_addresses_are_allowed(production: None, url: str) -> None:
    ssrf.validate_url(url)


@pytest.mark.parametrize("url", [url for url in FORBIDDEN if "localhost" not in url])
def test_a_forbidden_address_is_refused_again_at_delivery(production: None, url: str) -> None:
    with pytest.raises(ssrf.ForbiddenUrlError):
        ssrf.resolve(ssrf.parse_target(url))


@pytest.mark.core
def test_plain_http_to_a_public_address_is_refused(production: None, monkeypatch: pytest.MonkeyPatch) -> None:
    """On any port, and wherever a name leads when it is sent."""

    def found(host: str, port: int, **_: Any) -> list[Any]:
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", ("93.184.216.34", port))]

    monkeypatch.setattr(socket, "getaddrinfo", found)
    assert ssrf.resolve(ssrf.parse_target("https://example.com:8443/"))
    for url in ("http://example.com:8443/", "http://8.8.8.8:8443/"):
        with pytest.raises(ssrf.ForbiddenUrlError, match="https"):
            ssrf.resolve(ssrf.parse_target(url))


@pytest.mark.core
def test_the_api_refuses_a_forbidden_url_and_names_the_field(production: None, tenant: Tenant) -> None:
    for url in (
        "https://169.254.169.254/",
        "https://2130706433/",
        "https://a:b@example.com/",
        "http://10.0.0.1/",
    ):
        body = {"url": url, "subscribed_events": [VAULT_CREATED]}
        assert tenant.client.post("/webhooks/endpoints", body).error == (400, 2006, "url")
    assert not WebhookEndpoint.objects.exists()


@pytest.mark.core
def test_allowlisted_networks_are_accepted_except_on_ports_such_as_redis_and_ssh(settings: Any) -> None:
    settings.QUORATE = django_settings.QUORATE | {"WEBHOOK_NETWORKS": ("10.1.0.0/16", "127.0.0.0/8")}
    ssrf.validate_url("https://10.1.2.3:9443/")
    ssrf.validate_url("http://127.0.0.1:3000/")
    ssrf.validate_url("https://[::ffff:10.1.2.3]/")
    for url in ("https://10.2.0.1/", "https://10.1.2.3:6379/", "https://10.1.2.3:22/", "http://10.1.2.3/"):
        with pytest.raises(ssrf.ForbiddenUrlError):
            ssrf.validate_url(url)


@pytest.mark.parametrize(
    "second",
    ["10.0.0.5", "127.0.0.1", "169.254.169.254", "::ffff:127.0.0.1"],
)
def test_a_host_that_now_resolves_to_a_private_address_gets_no_delivery(
    production: None, tenant: Tenant, receiver: Receiver, monkeypatch: pytest.MonkeyPatch, second: str
) -> None:
    """Public when the endpoint was made, private when it is sent: one bad address is enough."""
    made = tenant.client.post(
        "/webhooks/endpoints", {"url": "https://rebind.example.com/", "subscribed_events": [VAULT_CREATED]}
    )
    assert made.status == 201
    asked: list[str] = []

    def rebound(host: str, port: int, **_: Any) -> list[Any]:
        asked.append(host)
        addresses = ["93.184.216.34", second]
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, port)) for address in addresses]

    endpoint = WebhookEndpoint.objects.get()
    emit(tenant)
    # Only now: Redis is found by its name too.
    monkeypatch.setattr(socket, "getaddrinfo", rebound)
    deliver(endpoint)
    # Looked up once: there is no second answer that could differ from the one that was vetted.
    assert asked == ["rebind.example.com"]
    assert delivery_states(endpoint) == [("Retrying", 1)]
    assert "not public" in Attempt.objects.get().failure_reason


@pytest.mark.core
def test_the_connection_goes_to_the_vetted_address(
    tenant: Tenant, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The name is asked for once and the Host header still says it."""
    answers = [["127.0.0.1"], ["10.0.0.5"]]

    def rebinding(host: str, port: int, **_: Any) -> list[Any]:
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (each, port)) for each in answers.pop(0)]

    url = f"http://hooks.localhost:{receiver.port}/x"
    body = {"url": url, "subscribed_events": [VAULT_CREATED]}
    assert tenant.client.post("/webhooks/endpoints", body).status == 201
    emit(tenant)
    monkeypatch.setattr(socket, "getaddrinfo", rebinding)
    deliver(WebhookEndpoint.objects.get())
    (request,) = receiver.received
    assert request.headers["Host"] == f"hooks.localhost:{receiver.port}"
    assert answers == [["10.0.0.5"]]


def test_a_host_name_may_have_253_characters() -> None:
    host = "a." * 123 + "example"
    assert len(ssrf.parse_target(f"https://{host}/").host) == 253
    with pytest.raises(ssrf.ForbiddenUrlError, match="valid DNS name"):
        ssrf.parse_target(f"https://a{host}/")


def test_the_unprivileged_ports_begin_at_1024() -> None:
    assert ssrf.parse_target("https://hooks.example:1024/").port == 1024
    with pytest.raises(ssrf.ForbiddenUrlError, match="port 1023"):
        ssrf.parse_target("https://hooks.example:1023/")
