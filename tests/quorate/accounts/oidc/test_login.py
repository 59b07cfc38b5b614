"""The SSO login with each documented kind of provider, and the errors that name why it failed."""

import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import urlsplit

import pytest
import requests
import trustme
from joserfc import jwt
from joserfc.jwk import ECKey, OctKey, OKPKey, RSAKey

from quorate.accounts.models import ProviderAccount, ProviderSession
from quorate.accounts.services.oidc import discovery, login, tokens, transport
from tests.quorate.accounts.oidc.model_provider import CLIENT_ID, CLIENT_SECRET, PROFILES, signing_key
from tests.quorate.accounts.oidc.steps import Visitor, configure, create_user, pass_minutes, send_logout


@pytest.mark.core
@pytest.mark.parametrize("provider", PROFILES, indirect=True)
def test_a_user_logs_in_stays_logged_in_and_is_logged_out_when_disabled(provider, visitor):
    for _ in range(2):  # The second check needs the rotated refresh token.
        pass_minutes(6)
        assert visitor.username == "alice"
    assert provider.requested.count("token") == 3
    provider.disabled.add("alice")
    pass_minutes(4)
    assert visitor.username == "alice"
    pass_minutes(2)
    assert visitor.username is None
    assert not ProviderSession.objects.exists()


@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # These come from the mock's own libraries.
def test_the_login_works_with_an_independent_implementation(settings, monkeypatch, db):
    import oidc_provider_mock

    class Provider:
        def authorize(self, url, user):
            return requests.post(url, {"sub": user}, allow_redirects=False, timeout=60).headers["Location"]

    with oidc_provider_mock.run_server_in_thread() as server:
        issuer = f"http://localhost:{server.server_port}"
        configure(settings, monkeypatch, issuer)
        claims = {"email": create_user("alice").email, "email_verified": True}
        requests.put(f"{issuer}/users/alice", json=claims, timeout=60).raise_for_status()
        browser = Visitor()
        assert browser.log_in(Provider(), "alice") == ""
        pass_minutes(6)
        assert browser.username == "alice"
        requests.post(f"{issuer}/users/alice/revoke-tokens", timeout=60).raise_for_status()
        pass_minutes(6)
        assert browser.username is None


def test_the_login_page_leads_to_the_provider_and_back_to_the_requested_page(provider):
    create_user("alice")
    browser = Visitor()
    assert "Log in with Acme" in browser.get("/account/login").text
    back = provider.authorize(browser.get("/account/provider?next=/admin/inbox/")["Location"], "alice")
    # A browser withholds the cookie after a redirect from another site, so the page loads itself again.
    assert 'http-equiv="refresh"' in Visitor().get(back).text
    assert browser.come_back(back) == ""
    assert browser.last["Location"] == "/admin/inbox/"


def test_the_request_follows_the_discovery_document_unless_the_operator_overrides_it(provider, settings):
    def parameters(mode, scopes):
        settings.OIDC = settings.OIDC | {"OFFLINE_ACCESS": mode}
        return discovery.Provider({"issuer": "x", "scopes_supported": scopes}).authorization_parameters()

    with_consent = {"scope": "openid email offline_access", "prompt": "consent"}
    assert parameters("auto", None) == with_consent
    assert parameters("auto", ["openid"]) == {"scope": "openid"}
    assert parameters("consent", ["openid", "email"]) == with_consent
    assert parameters("scope", None) == {"scope": "openid email offline_access"}
    assert parameters("off", None) == {"scope": "openid email"}


def test_a_changed_discovery_document_is_used_after_five_minutes(provider, monkeypatch):
    create_user("alice")
    monkeypatch.setattr(discovery, "cache_period", lambda seconds: 0)
    assert Visitor().log_in(provider, "alice") == ""
    provider.document["token_endpoint_auth_methods_supported"] = ["client_secret_post"]
    assert "invalid_client" in Visitor().log_in(provider, "alice")
    monkeypatch.setattr(discovery, "cache_period", lambda seconds: 300 // seconds)
    assert Visitor().log_in(provider, "alice") == ""


def test_a_login_trusts_only_the_keys_that_are_published_now(provider, visitor):
    retired, provider.key = provider.key, signing_key("second")
    assert Visitor().log_in(provider, "alice") == ""
    provider.token_claims = {"key": retired}
    assert "not signed with a key that the identity provider publishes" in Visitor().log_in(provider, "alice")


def test_a_wrong_id_token_is_refused_with_its_cause(provider):
    create_user("alice")
    now = int(time.time())
    for claims, cause in (
        ({"iss": f"{provider.issuer}/another-tenant"}, "is from another issuer"),
        ({"iss": provider.issuer.removeprefix("http://")}, "is from another issuer"),
        ({"aud": "other", "azp": CLIENT_ID}, "another client (aud)"),
        ({"aud": [CLIENT_ID, "other"]}, "another client (azp)"),
        ({"azp": "other"}, "another client (azp)"),
        ({"nonce": "other"}, "another login"),
        ({"nonce": None}, "another login"),
        ({"sub": None}, "lacks the claim sub"),
        ({"sub": "a" * 256}, "invalid claim sub"),
        ({"sub": "a\x00"}, "invalid claim sub"),
        ({"exp": None}, "lacks the claim exp"),
        ({"exp": "soon"}, "not a number"),
        ({"exp": now - 3600}, "has expired. Check the clocks"),
        ({"iat": now + 3600}, "is not valid yet. Check the clocks"),
    ):
        provider.token_claims = claims
        assert cause in Visitor().log_in(provider, "alice"), claims
    assert not ProviderAccount.objects.exists()
    provider.token_claims = {"aud": [CLIENT_ID, "other"], "azp": CLIENT_ID, "sub": "a" * 254 + "\u0301"}
    assert Visitor().log_in(provider, "alice") == ""


@pytest.mark.parametrize("provider", ["google"], indirect=True)
def test_google_may_name_its_issuer_without_the_scheme(provider, visitor):
    provider.token_claims = {"iss": provider.issuer.removeprefix("http://")}
    assert Visitor().log_in(provider, "alice") == ""


@pytest.mark.core
def test_only_advertised_public_key_algorithms_are_accepted(provider):
    provider.document["id_token_signing_alg_values_supported"] = ["HS256", "none", "ES256"]
    secret = OctKey.generate_key(256, {"kid": "first"})
    assert "RS256, which the discovery document does not list" in Visitor().log_in(provider, "alice")
    provider.responses["keys"] = 200, {"keys": [secret.as_dict(private=True)]}
    symmetric = jwt.encode({"alg": "HS256", "kid": "first"}, {}, secret)
    for token in (symmetric, "eyJhbGciOiJub25lIn0.e30."):
        assert "not signed with a public-key algorithm" in send_logout(token).json()["error"]


@pytest.mark.parametrize(
    ("algorithm", "kind", "size"),
    [
        *(
            ("PS256", RSAKey, 2048),
            ("RS512", RSAKey, 2048),
            ("ES256", ECKey, "P-256"),
            ("ES512", ECKey, "P-521"),
        ),
        *(("EdDSA", OKPKey, "Ed448"), ("Ed25519", OKPKey, "Ed25519")),
    ],
)
@pytest.mark.filterwarnings("ignore::joserfc.errors.SecurityWarning")
def test_a_token_is_verified_with_the_named_signing_key_only(provider, algorithm, kind, size):
    key, other = (kind.generate_key(size, {"kid": "own"}) for _ in range(2))
    token = jwt.encode({"alg": algorithm, "kid": "own"}, {"sub": "alice"}, key, algorithms=[algorithm])
    own, unusable = (
        key.as_dict(private=False),
        [1, {}, {"kty": "RSA"}, {"kty": "oct", "k": "AA", "kid": "own"}],
    )

    def decode(*keys):
        provider.responses["keys"] = 200, {"keys": [*unusable, *keys]}
        return tokens._decode(discovery.Provider({}), token, tokens._fetch_keys(f"{provider.origin}/keys"))

    for changes in ({}, {"alg": algorithm, "use": "sig", "key_ops": ["verify"]}):
        assert decode(signing_key("own").as_dict(private=False), own | changes) == {"sub": "alice"}
    for wrong in (
        other.as_dict(private=False),
        own | {"kid": "x"},
        own | {"use": "enc"},
        own | {"key_ops": ["encrypt"]},
        own | {"alg": "RS384"},
    ):
        with pytest.raises(transport.ProviderRefusal, match="not signed with a key"):
            decode(wrong)


def test_a_failure_of_the_provider_is_reported_with_its_cause(provider):
    create_user("alice")
    provider.token_claims = {"email": None}
    echo = {"error": "invalid_client", "error_description": f"<b>{CLIENT_SECRET}</b> is\nwrong"}
    for endpoint, response, status, cause in (
        ("openid-configuration", (404, {}), 503, "discovery document at 127.0.0.1"),
        ("openid-configuration", (200, "<html>"), 503, "did not return a JSON object"),
        (
            "token",
            (401, echo),
            403,
            "(“invalid_client: <b>[hidden]</b> is wrong”). The coordinator's operator",
        ),
        ("token", (502, {"error": "bad gateway"}), 503, "responded with HTTP 502"),
        ("token", (200, {"access_token": "a"}), 503, "returned no id_token"),
        ("token", (200, {"access_token": "a", "id_token": "a.b.c.d.e"}), 403, "is not a signed JWT"),
        ("keys", (200, {}), 503, "publishes no usable key"),
        ("userinfo", (401, {"error": "invalid_token"}), 503, "UserInfo endpoint at 127.0.0.1"),
    ):
        provider.responses, browser = {endpoint: response}, Visitor()
        browser.last = browser.get("/account/provider")
        assert cause in browser.follow(browser.last, provider, "alice"), response
        assert browser.last.status_code == status
        assert "<b>" not in browser.last.text


@pytest.mark.core
def test_a_discovery_document_of_another_issuer_or_of_all_tenants_is_refused(provider):
    for document, cause in (
        ({"issuer": f"{provider.issuer}/other"}, "/other”, which differs from OIDC_ISSUER"),
        ({"issuer": provider.origin + "/{tenantid}/v2.0"}, "all tenants of Entra ID"),
        ({"jwks_uri": None}, "no https:// URL for jwks_uri"),
    ):
        provider.document = document
        assert cause in Visitor().log_in(provider, "alice")


def test_an_https_issuer_may_not_name_an_endpoint_without_tls(provider, settings, monkeypatch):
    issuer = provider.issuer.replace("http:", "https:")
    document = provider.respond("openid-configuration", {}, "")[1] | {"issuer": issuer}
    configure(settings, monkeypatch, issuer)
    monkeypatch.setattr(discovery, "fetch_json", lambda name, url: document)
    assert "no https:// URL for authorization_endpoint" in Visitor().log_in(provider, "alice")


def test_the_provider_is_reached_through_the_proxy_unless_no_proxy_names_it(provider, monkeypatch):
    url = f"{provider.issuer}/.well-known/openid-configuration"
    with HTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as proxy:
        threading.Thread(target=proxy.handle_request, daemon=True).start()
        monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{proxy.server_port}")
        monkeypatch.setenv("no_proxy", "other.example")
        with pytest.raises(transport.ProviderUnavailable, match="responded with HTTP 501"):
            transport.fetch_json("discovery document", url)
        monkeypatch.setenv("no_proxy", "localhost,127.0.0.0/8")
        assert transport.fetch_json("discovery document", url)["issuer"] == provider.issuer


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"])
def test_a_socks_proxy_for_other_hosts_does_not_stop_a_login(provider, monkeypatch, host):
    issuer = urlsplit(provider.issuer)
    url = f"http://{host}:{issuer.port}{issuer.path}/.well-known/openid-configuration"
    monkeypatch.setenv("all_proxy", f"socks5://{issuer.netloc}")
    monkeypatch.setenv("no_proxy", ".localhost, 127.0.0.0/8")
    assert transport.fetch_json("discovery document", url)["issuer"] == provider.issuer


@pytest.mark.core
def test_a_proxy_with_tls_is_verified_with_the_operators_authorities(tmp_path, monkeypatch):
    authority, context = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "ca.pem"))
    monkeypatch.setenv("no_proxy", "other.example")
    monkeypatch.setattr(transport, "_TIMEOUT_S", 60)
    with HTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as proxy:
        proxy.socket = context.wrap_socket(proxy.socket, server_side=True)
        monkeypatch.setenv("http_proxy", f"https://127.0.0.1:{proxy.server_port}")
        for trusted, cause in ((trustme.CA(), "TLS certificate"), (authority, "responded with HTTP 501")):
            trusted.cert_pem.write_to_path(tmp_path / "ca.pem")
            threading.Thread(target=proxy.handle_request, daemon=True).start()
            with pytest.raises(transport.ProviderUnavailable, match=cause):
                transport.fetch_json("key set", f"http://127.0.0.1:{proxy.server_port}")


@pytest.mark.core
@pytest.mark.parametrize("variable", ["REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "SSL_CERT_FILE"])
def test_an_unknown_certificate_authority_and_a_closed_port_are_told_apart(tmp_path, monkeypatch, variable):
    authority, context = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    monkeypatch.setattr(transport, "_TIMEOUT_S", 60)
    with HTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        url = f"https://127.0.0.1:{server.server_port}"
        for cause in ("must add it to SSL_CERT_FILE", "responded with HTTP 501"):
            thread = threading.Thread(target=server.handle_request, daemon=True)
            thread.start()
            with pytest.raises(transport.ProviderUnavailable, match=cause):
                transport.fetch_json("key set", url)
            thread.join()
            monkeypatch.setenv(variable, str(tmp_path / "ca.pem"))
    with pytest.raises(transport.ProviderUnavailable, match="is not responding"):
        transport.fetch_json("key set", url)
    (tmp_path / "ca.pem").write_text("damaged")
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "ca.pem"))
    with pytest.raises(transport.ProviderUnavailable, match="cannot read its CA certificates"):
        transport.fetch_json("key set", url)


def test_a_callback_works_once_and_only_in_the_browser_that_started_the_login(provider, monkeypatch):
    create_user("alice")
    browser, other = Visitor(), Visitor()

    def start():
        return provider.authorize(browser.get("/account/provider")["Location"], "alice")

    back = start()
    assert "another browser" in other.come_back(back)
    other.get("/account/provider")
    assert "another browser" in other.come_back(back)
    # Without the right state, a link cannot put its own text on the login page.
    assert "call us" not in browser.come_back("/account/provider/back?error=call us&state=é")
    assert browser.come_back(back) == ""
    assert "already complete" in browser.come_back(back)
    refusal = browser.come_back(f"{start()}&error=access_denied&error_description=User is not assigned")
    assert "access_denied: User is not assigned" in refusal
    assert "from another issuer" in browser.come_back(f"{start()}&iss=other")
    monkeypatch.setattr(login, "LOGIN_TIMEOUT_S", -1)
    assert "took more than" in browser.come_back(start())


def test_without_a_provider_no_page_offers_sso(db):
    for path in ("/account/login", "/account/recover"):
        assert "/account/provider" not in Visitor().get(path).text
