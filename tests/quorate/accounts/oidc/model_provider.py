"""An identity provider on loopback that can behave as the documentation of a hosted provider describes it.

bin/campaign identity-providers runs real Keycloak and oidc-provider instead.
"""

import json
import secrets
import threading
import time
from base64 import b64decode, urlsafe_b64encode
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote_plus, urlencode, urlsplit

from joserfc import jwt
from joserfc.jwk import RSAKey

CLIENT_ID, CLIENT_SECRET = "quorate", "a secret+with:100%"
LOGOUT_EVENTS = {"http://schemas.openid.net/event/backchannel-logout": {}}
_SCOPES = ["openid", "email", "profile"]


@dataclass(frozen=True)
class Profile:
    """How a provider differs from OpenID Connect Core.

    `refresh_needs` has the parameters without which a login gets no refresh token. `refuses` has the
    parameters with which it fails. `in_token` and `in_userinfo` name the claims that each of them has.
    """

    path: str = ""
    document: dict = field(default_factory=dict)
    refresh_needs: dict = field(default_factory=lambda: {"scope": "offline_access", "prompt": "consent"})
    refuses: dict = field(default_factory=dict)
    in_token: tuple = ("email", "email_verified")
    in_userinfo: tuple = ("email", "email_verified")


_OFFLINE_ACCESS = {"scope": "offline_access"}
PROFILES = {
    "standard": Profile(),
    "google": Profile(
        document={"scopes_supported": _SCOPES},
        refresh_needs={"access_type": "offline", "prompt": "consent"},
        refuses=_OFFLINE_ACCESS,
        in_token=("email", "email_verified", "hd"),
    ),
    # This tenant lets only administrators consent, and has added the optional claim.
    "entra": Profile(
        path="/0b7c7a52-7e4d-4a4e-9d0c-3f1d2c9a8e11/v2.0",
        document={"cloud_instance_name": "microsoftonline.com"},
        refresh_needs=_OFFLINE_ACCESS,
        refuses={"prompt": "consent"},
        in_token=("email", "xms_edov"),
        in_userinfo=("email",),
    ),
    "okta": Profile(refresh_needs=_OFFLINE_ACCESS, in_token=("email",)),
    "auth0": Profile(
        path="/", document={"backchannel_logout_supported": True}, refresh_needs=_OFFLINE_ACCESS
    ),
    "authentik": Profile(
        path="/application/o/quorate/",
        document={"backchannel_logout_supported": True},
        refresh_needs=_OFFLINE_ACCESS,
    ),
    "keycloak": Profile(
        path="/realms/acme",
        document={"token_endpoint": "{origin}/protocol/openid-connect/token"},
        refresh_needs={},
        refuses=_OFFLINE_ACCESS,
    ),
}


@cache
def signing_key(kid):
    return RSAKey.generate_key(2048, {"kid": kid})


class ModelProvider:
    """The provider's state, which tests may change.

    Every user `NAME` exists, with the verified address NAME@example.com. `token_claims` and
    `userinfo_claims` override claims, and None removes a claim. `responses` replaces an endpoint's response.
    """

    def __init__(self, origin):
        self.origin = origin
        self.reset()

    def reset(self, profile="standard"):
        self.profile, self.key = PROFILES[profile], signing_key("first")
        self.issuer = self.origin + self.profile.path
        self.document, self.token_claims, self.userinfo_claims, self.responses = {}, {}, {}, {}
        self.disabled, self.requested, self.asked = set(), [], {}
        self.clock_ahead, self.user = 0, "alice"
        self._codes, self.refresh_tokens = {}, {}

    def authorize(self, url, user):
        """Log `user` in at the authorization URL, and return the URL to which the browser goes back."""
        asked = self.asked = dict(parse_qsl(urlsplit(url).query))
        if any(value in asked.get(name, "").split() for name, value in self.profile.refuses.items()):
            result = {"error": "invalid_request"}
        else:
            result = {"code": secrets.token_hex(8)}
            self._codes[result["code"]] = user, asked
        return f"{asked['redirect_uri']}?{urlencode(result | {'state': asked['state']})}"

    def sign(self, user="alice", key=None, **claims):
        now, key = int(time.time()) + self.clock_ahead, key or self.key
        usual = {
            "iss": self.issuer,
            "aud": CLIENT_ID,
            "sub": user,
            "sid": "one",
            "iat": now,
            "exp": now + 120,
        }
        return jwt.encode({"alg": "RS256", "kid": key.kid}, _without_none(usual | claims), key)

    def logout_token(self, **claims):
        return self.sign(**{"events": LOGOUT_EVENTS, "jti": secrets.token_hex(8)} | claims)

    def respond(self, endpoint, form, authorization):
        """Return the status and the body of a response."""
        self.requested.append(endpoint)
        if endpoint in self.responses:
            return self.responses[endpoint]
        if endpoint == "openid-configuration":
            return 200, self._discovery_document()
        if endpoint == "keys":
            return 200, {"keys": [self.key.as_dict(private=False)]}
        if endpoint == "userinfo":
            user = authorization.removeprefix("Bearer for-")
            claims = {"sub": user} | _user_claims(user, self.profile.in_userinfo) | self.userinfo_claims
            return 200, _without_none(claims)
        if self._client_credentials(form, authorization) != [CLIENT_ID, CLIENT_SECRET]:
            return 401, {"error": "invalid_client"}
        return self._refresh(form) if form["grant_type"] == "refresh_token" else self._redeem(form)

    def _discovery_document(self):
        document = {
            "issuer": self.issuer,
            "jwks_uri": "{origin}/keys",
            "authorization_endpoint": "{origin}/authorize",
            "token_endpoint": "{origin}/token",
            "userinfo_endpoint": "{origin}/userinfo",
            "scopes_supported": [*_SCOPES, "offline_access"],
            "id_token_signing_alg_values_supported": ["RS256"],
        }
        document = _without_none(document | self.profile.document | self.document)
        return json.loads(json.dumps(document).replace("{origin}", self.origin))

    def _client_credentials(self, form, authorization):
        if self.document.get("token_endpoint_auth_methods_supported") == ["client_secret_post"]:
            return [form.get("client_id"), form.get("client_secret")]
        return [unquote_plus(each) for each in b64decode(authorization[6:]).decode().split(":")]

    def _redeem(self, form):
        user, asked = self._codes.pop(form["code"], (None, {}))
        challenge = urlsafe_b64encode(sha256(form["code_verifier"].encode()).digest()).decode().rstrip("=")
        if (challenge, form["redirect_uri"]) != (asked.get("code_challenge"), asked.get("redirect_uri")):
            return 400, {"error": "invalid_grant"}
        claims = {"nonce": asked["nonce"]} | _user_claims(user, self.profile.in_token) | self.token_claims
        tokens = {
            "access_token": f"for-{user}",
            "token_type": "Bearer",
            "id_token": self.sign(user, **claims),
        }
        if all(value in asked.get(name, "").split() for name, value in self.profile.refresh_needs.items()):
            tokens["refresh_token"] = self._issue_refresh_token(user)
        return 200, tokens

    def _refresh(self, form):
        """Rotate a refresh token, which then no longer works."""
        user = self.refresh_tokens.pop(form["refresh_token"], None)
        if user is None or user in self.disabled:
            return 400, {"error": "invalid_grant", "error_description": f"{form['refresh_token']} is invalid"}
        return 200, {"access_token": f"for-{user}", "refresh_token": self._issue_refresh_token(user)}

    def _issue_refresh_token(self, user):
        token = secrets.token_hex(16)
        self.refresh_tokens[token] = user
        return token


def _user_claims(user, names):
    claims = {"email": f"{user}@example.com", "email_verified": True, "xms_edov": True, "hd": "example.com"}
    return {name: claims[name] for name in names}


def _without_none(values):
    return {name: value for name, value in values.items() if value is not None}


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        provider, endpoint = self.server.provider, urlsplit(self.path).path.rpartition("/")[2]
        if endpoint == "authorize":
            # A page of another site must start the way back, as a real login form does.
            link = f'<a href="{provider.authorize(self.path, provider.user)}">Log in</a>'
            self._send(200, "text/html", f'<link rel="icon" href="data:,">{link}')
            return
        form = dict(parse_qsl(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()))
        status, body = provider.respond(endpoint, form, self.headers.get("Authorization", ""))
        self._send(status, "application/json", json.dumps(body))

    do_POST = do_GET

    def _send(self, status, content_type, body):
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *arguments):
        pass


@contextmanager
def serve_model_provider():
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        server.provider = ModelProvider(f"http://127.0.0.1:{server.server_port}")
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield server.provider
        finally:
            server.shutdown()
