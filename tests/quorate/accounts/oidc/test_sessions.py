"""The end of SSO sessions: back-channel logout, refresh tokens and outages of the provider."""

import logging
import time

import pytest

from quorate.accounts.models import ProviderSession
from quorate.accounts.services.oidc import tokens
from tests.quorate.accounts.oidc.model_provider import signing_key
from tests.quorate.accounts.oidc.steps import Visitor, create_user, pass_minutes, send_logout


@pytest.mark.parametrize("provider", ["standard", "auth0", "authentik"], indirect=True)
def test_a_logout_token_ends_the_session_also_if_the_issuer_ends_in_a_slash(provider, visitor):
    assert send_logout(provider.logout_token()).status_code == 200
    assert visitor.username is None


def test_provider_clock_skew_is_tolerated_up_to_five_minutes(provider, visitor):
    for provider.clock_ahead in (-280, 280):
        assert visitor.log_in(provider, "alice") == ""
        assert send_logout(provider.logout_token(exp=None)).status_code == 200
        assert visitor.username is None
    for provider.clock_ahead in (-430, 360):
        assert "Check the clocks" in send_logout(provider.logout_token(exp=None)).json()["error"]


def test_a_logout_is_verified_with_a_rotated_key_and_unknown_keys_cause_one_download(
    provider, visitor, monkeypatch
):
    monkeypatch.setattr(tokens, "cache_period", lambda seconds: 0)
    assert send_logout(provider.logout_token(sid="other")).status_code == 200
    retired, provider.key = provider.key, signing_key("second")
    assert send_logout(provider.logout_token()).status_code == 200
    assert visitor.username is None
    provider.requested.clear()
    assert send_logout(provider.logout_token(key=signing_key("third"))).status_code == 400
    assert "keys" not in provider.requested
    monkeypatch.setattr(tokens, "cache_period", lambda seconds: 300 // seconds)
    assert send_logout(provider.logout_token(key=retired)).status_code == 400


def test_a_wrong_logout_token_is_refused_with_its_cause(provider, visitor, caplog):
    for claims, cause in (
        ({"aud": "other"}, "another client"),
        ({"iss": f"{provider.issuer}/"}, "another issuer"),
        ({"exp": int(time.time()) - 3600}, "has expired"),
        ({"iat": None}, "lacks the claim iat"),
        ({"nonce": "1"}, "not a logout token"),
        ({"events": {}}, "not a logout token"),
        ({"events": 1}, "not a logout token"),
        ({"sub": None, "sid": None}, "no user and no session"),
    ):
        response = send_logout(provider.logout_token(**claims))
        assert (response.status_code, cause in response.json()["error"]) == (400, True), claims
    forged = provider.logout_token().rpartition(".")[0] + "." + provider.sign().rpartition(".")[2]
    for token in (forged, "", "x.y.z", "é.é.é", "W10.e30.", "MQ.e30.", "eyJhbGciOltdfQ.e30."):
        assert send_logout(token).status_code == 400, token
    assert "A back-channel logout was refused. The token was issued to another client" in caplog.text
    assert visitor.username == "alice"


def test_a_logout_ends_only_the_sessions_that_it_names(provider):
    for name in ("alice", "bob"):
        create_user(name)
    for name, sid in (("alice", "1"), ("alice", "2"), ("alice", "3"), ("alice", None), ("bob", None)):
        provider.token_claims = {"sid": sid}
        assert Visitor().log_in(provider, name) == ""
    for claims, remaining in (
        ({"sub": None, "sid": "1"}, {"alice2", "alice3", "alice", "bob"}),
        ({"sid": "2"}, {"alice3", "bob"}),
        ({"sid": None}, {"bob"}),
    ):
        assert send_logout(provider.logout_token(**claims)).status_code == 200
        assert {row.account.subject + row.sid for row in ProviderSession.objects.all()} == remaining


@pytest.mark.parametrize(
    "response",
    [(503, {}), (429, {"error": "too_many_requests"}), (400, {"error": "server_error"}), (200, {})],
)
def test_a_session_outlasts_an_outage_of_the_provider_by_at_most_15_minutes(provider, visitor, response):
    provider.responses["token"] = response
    pass_minutes(10)
    assert visitor.username == "alice"
    pass_minutes(6)
    assert visitor.username is None


@pytest.mark.parametrize(("has_logout", "expected"), [(True, "alice"), (False, None)])
def test_without_a_refresh_token_a_session_needs_back_channel_logout(
    provider, settings, caplog, has_logout, expected
):
    settings.OIDC = settings.OIDC | {"OFFLINE_ACCESS": "off"}
    provider.document["backchannel_logout_supported"] = has_logout
    create_user("alice")
    browser = Visitor()
    assert browser.log_in(provider, "alice") == ""
    assert "issued no refresh token" in caplog.text
    pass_minutes(6)
    assert browser.username == expected


def test_a_refresh_token_is_neither_stored_nor_logged_in_plain_text(provider, visitor, caplog):
    caplog.set_level(logging.INFO)
    (token,) = provider.refresh_tokens
    assert token.encode() not in bytes(ProviderSession.objects.get().refresh_token)
    provider.disabled.add("alice")
    pass_minutes(6)
    assert visitor.username is None
    assert "invalid_grant: [hidden] is invalid" in caplog.text
    assert token not in caplog.text
