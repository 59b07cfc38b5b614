"""Fixtures for single sign-on with the model of an identity provider."""

import pytest

from quorate.accounts.services.oidc import discovery
from tests.quorate.accounts.oidc.model_provider import serve_model_provider
from tests.quorate.accounts.oidc.steps import Visitor, configure, create_user


@pytest.fixture(autouse=True)
def _default_authorities(monkeypatch):
    """Ignore the CA bundle that the developer's environment may name."""
    for variable in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        monkeypatch.delenv(variable, raising=False)


@pytest.fixture(scope="package")
def _model_provider():
    with serve_model_provider() as provider:
        yield provider


@pytest.fixture
def provider(_model_provider, request, settings, monkeypatch, db):
    """The configured provider. An indirect parameter selects one of `PROFILES`."""
    profile = getattr(request, "param", "standard")
    _model_provider.reset(profile)
    configure(settings, monkeypatch, _model_provider.issuer)
    if profile == "google":
        monkeypatch.setattr(discovery, "GOOGLE_ISSUER", _model_provider.issuer)
    return _model_provider


@pytest.fixture
def visitor(provider):
    """A browser in which the user alice has logged in with SSO."""
    create_user("alice")
    browser = Visitor()
    assert browser.log_in(provider, "alice") == ""
    return browser
