"""The rate limit of pages: per user, and per IP address before the login."""

import pytest
from django.conf import LazySettings
from django.test import Client

from tests.quorate.accounts.conftest import BrowserUser
from tests.vaults.api.callers import exhaust_limit as use_up_rate

pytestmark = [pytest.mark.embedded, pytest.mark.usefixtures("isolated_rate_limits")]


def exhaust_limit(name: str, settings: LazySettings) -> None:
    """Switch the rate limit on and exhaust it for `name`."""
    settings.QUORATE = settings.QUORATE | {"PAGE_RATE": 1, "PAGE_BURST": 50}
    use_up_rate(f"pages:{name}", settings)


def test_a_user_above_the_rate_limit_gets_429_for_pages_and_votes(
    alice: BrowserUser, settings: LazySettings
) -> None:
    """Pages, live updates and votes alike, and nobody else but alice."""
    assert alice.client.get("/admin/inbox/").status_code == 200
    token = alice.token()
    exhaust_limit(f"user:{alice.user.pk}", settings)
    page = alice.client.get("/admin/inbox/?page=2")
    assert page.status_code == 429
    assert int(page.headers["Retry-After"]) >= 1
    assert b'<a href="/admin/inbox/?page=2">' in page.content
    exhaust_limit(f"user:{alice.user.pk}", settings)
    headers = {"X-CSRFToken": token}
    vote = alice.client.post("/account/requests/1/vote", {}, content_type="application/json", headers=headers)
    assert vote.status_code == 429
    assert vote.json()["error"].startswith("You have sent too many requests. Wait ")
    assert Client().get("/account/login").status_code == 200


def test_anonymous_requests_are_rate_limited_by_ip_address(db: None, settings: LazySettings) -> None:
    """What asks for login challenges by the thousand fills no table."""
    exhaust_limit("address:192.0.2.1", settings)
    for address, status in (("192.0.2.1", 429), ("192.0.2.2", 200)):
        client = Client(REMOTE_ADDR=address)
        assert client.get("/account/login").status_code == status
        exhaust_limit("address:192.0.2.1", settings)
        options = client.post("/account/login/options", {}, content_type="application/json")
        assert options.status_code == status


def test_the_liveness_check_is_exempt_from_the_page_rate_limit(db: None, settings: LazySettings) -> None:
    exhaust_limit("address:192.0.2.3", settings)
    assert Client(REMOTE_ADDR="192.0.2.3").get("/livez").status_code == 200
