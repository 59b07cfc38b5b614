"""Single sign-on with real Keycloak and oidc-provider. tests/quorate/accounts/oidc has the short tests."""

import secrets
from contextlib import ExitStack
from functools import cache

import pytest

from foundation.audit import throttle
from quorate.accounts.models import ProviderSession
from tests.live.identity_providers.keycloak import Keycloak
from tests.live.identity_providers.oidc_provider import OidcProvider
from tests.quorate.accounts.oidc.steps import Visitor, configure, create_user, invite, pass_minutes
from tests.quorate.console.live_server import serve
from tests.services.server import running
from tests.tss.simulation import SimulatedCoordinator

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(1200), pytest.mark.django_db(transaction=True)]
SERVERS = {"keycloak": Keycloak, "oidc-provider": OidcProvider}


@pytest.fixture(scope="module")
def servers():
    """A function that returns a provider's server, and starts it the first time."""
    with ExitStack() as stack:
        logout_uri = f"{stack.enter_context(serve())}/account/provider/logout".replace(
            "localhost", "127.0.0.1"
        )
        yield cache(lambda name: stack.enter_context(running(lambda: SERVERS[name](logout_uri))))


@pytest.fixture(params=SERVERS)
def provider(request, servers, settings, monkeypatch):
    server = servers(request.param)
    configure(settings, monkeypatch, server.issuer)
    throttle.reset()
    yield server
    print(server.log())


def add_user(provider, is_verified=True):
    """Create a user with a new name at the provider, and return the name."""
    name = f"user-{secrets.token_hex(4)}"
    provider.add_user(name, f"{name}@example.com", is_verified)
    return name


def log_in_new_user(provider):
    name, browser = add_user(provider), Visitor()
    create_user(name)
    assert browser.log_in(provider, name) == ""
    assert browser.username == name
    return name, browser


def test_a_session_is_refreshed_until_the_user_is_disabled(provider):
    name, browser = log_in_new_user(provider)
    stored = {bytes(ProviderSession.objects.get().refresh_token)}
    for _ in range(2):
        # After 15 minutes, only a successful refresh keeps a session.
        pass_minutes(16)
        assert browser.username == name
        stored.add(bytes(ProviderSession.objects.get().refresh_token))
    assert len(stored - {b""}) == 3
    provider.disable(name)
    assert browser.username == name, "The manual says that disabling sends no back-channel logout."
    pass_minutes(6)
    assert browser.username is None


def test_a_logout_at_the_provider_ends_only_that_session_immediately(provider):
    name, first = log_in_new_user(provider)
    second = Visitor()
    assert second.log_in(provider, name) == ""
    provider.log_out(name)
    assert (first.username, second.username) == (name, None)


@pytest.mark.parametrize("provider", ["keycloak"], indirect=True)
def test_an_administrator_ends_a_users_sessions_immediately(provider):
    (name, browser), (other_name, other) = log_in_new_user(provider), log_in_new_user(provider)
    second = Visitor()
    assert second.log_in(provider, name) == ""
    provider.log_out_as_administrator(name)
    assert (browser.username, second.username, other.username) == (None, None, other_name)


def test_login_refresh_and_logout_work_after_a_key_rotation(provider):
    (first, _), (name, browser) = log_in_new_user(provider), log_in_new_user(provider)
    provider.log_out(first)  # This puts the old key into the coordinator's cache.
    old_keys = provider.published_key_ids()
    provider.rotate_key()
    assert old_keys - provider.published_key_ids()
    pass_minutes(16)
    assert browser.username == name
    provider.log_out(name)
    assert browser.username is None
    assert browser.log_in(provider, name) == ""


def test_an_unverified_email_links_no_account_but_an_invitation_links_it_once(provider):
    name, browser = add_user(provider, is_verified=False), Visitor()
    _, code = invite(SimulatedCoordinator.make(), name)
    assert f"has not verified “{name}@example.com”" in browser.log_in(provider, name)
    assert browser.log_in(provider, name, code) == ""
    assert browser.username == name
    assert "already used" in Visitor().log_in(provider, add_user(provider), code)
    assert Visitor().log_in(provider, name) == ""


def test_a_reassigned_address_does_not_open_the_account(provider):
    (name, browser), successor = log_in_new_user(provider), add_user(provider)
    provider.change_email(name, f"former-{name}@example.com")
    provider.change_email(successor, f"{name}@example.com")
    assert "is linked to another user" in Visitor().log_in(provider, successor)
    assert browser.log_in(provider, name) == ""
    assert browser.username == name


def test_a_wrong_client_secret_is_named_as_the_cause(provider, settings):
    settings.OIDC = settings.OIDC | {"CLIENT_SECRET": "mistyped"}
    assert "OIDC_CLIENT_SECRET" in Visitor().log_in(provider, add_user(provider))
