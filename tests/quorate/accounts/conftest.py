"""Fixtures for account tests: a user who owns a node, has a passkey on its card and is logged in."""

from dataclasses import dataclass
from typing import Any

import pytest
from django.contrib.auth.models import User
from django.test import Client
from pytest_django import Settings

from foundation.audit import throttle
from quorate.accounts.models import Passkey
from quorate.accounts.services import recovery
from tests.fixture_cache import cached_setup
from tests.quorate.accounts.authenticator import ORIGIN, RP_ID, Authenticator
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, SimulatedSigner
from vaults.models import Member

PASSWORD = "a long enough password"


@dataclass
class BrowserUser:
    """A member with a passkey and a test client that enforces CSRF tokens."""

    member: Member
    device: Authenticator
    client: Client

    @property
    def user(self) -> User:
        return User.objects.get(pk=self.member.user_id)

    def token(self) -> str:
        """Return the CSRF token of this client."""
        if "csrftoken" not in self.client.cookies:
            self.client.get("/account/login")
        return self.client.cookies["csrftoken"].value

    def call(self, url: str, body: object, **headers: str) -> tuple[int, dict[str, Any]]:
        """Send a JSON request as the pages' scripts do, and return the status and the body."""
        sent = {"X-CSRFToken": self.token(), **headers}
        response = self.client.post(url, body, content_type="application/json", headers=sent)
        return response.status_code, response.json()

    def log_in(self, **changes: Any) -> tuple[int, dict[str, Any]]:
        _, options = self.call("/account/login/options", {})
        return self.call("/account/login/passkey", {"credential": self.device.get(options, **changes)})

    def register(
        self, device: Authenticator, label: str = "blue key", **changes: Any
    ) -> tuple[int, dict[str, Any]]:
        _, options = self.call("/account/passkeys/options", {})
        body = {"label": label, "credential": device.register(options, **changes)}
        return self.call("/account/passkeys/register", body)


def create_logged_in_user(
    coordinator: SimulatedCoordinator,
    name: str,
    holder: SimulatedSigner | None = None,
    role: str = "approver",
) -> BrowserUser:
    """Create a user and log them in with a recovery code."""
    person = BrowserUser(
        create_member(coordinator, name, role), Authenticator(), Client(enforce_csrf_checks=True)
    )
    if holder is not None:
        assign_nodes(person.member, holder)
    code = recovery.create_recovery_code(actor=SYSTEM, user=person.user)
    form = {"code": code, "password": PASSWORD, "csrfmiddlewaretoken": person.token()}
    assert person.client.post("/account/recover", form).status_code == 302
    return person


@pytest.fixture(autouse=True)
def _webauthn_settings(settings: Settings) -> None:
    """Use the authenticator's origin, and reset throttling and rate limits, which outlive a test."""
    settings.WEBAUTHN_RP_ID, settings.WEBAUTHN_ORIGINS = RP_ID, [ORIGIN]
    settings.QUORATE = settings.QUORATE | {"PAGE_RATE": 0}
    throttle.reset()


def _make_coordinator() -> tuple[SimulatedCoordinator, Member | None, Authenticator]:
    return SimulatedCoordinator.make(), None, Authenticator()


def _make_coordinator_with_alice() -> tuple[SimulatedCoordinator, Member, Authenticator]:
    coordinator = SimulatedCoordinator.make()
    person = create_logged_in_user(coordinator, "alice", coordinator.signers[0])
    status, answer = person.register(person.device)
    assert status == 200, answer
    stored = Passkey.objects.get()
    assert stored.credential == person.device.credential("blue key").to_json()
    coordinator.signers[0].new_card("passkey", person.device, "blue key")
    return coordinator, person.member, person.device


@pytest.fixture
def _cached_setup(
    db: None, request: pytest.FixtureRequest
) -> tuple[SimulatedCoordinator, Member | None, Authenticator]:
    return cached_setup(
        _make_coordinator_with_alice if "alice" in request.fixturenames else _make_coordinator
    )


@pytest.fixture
def coordinator(
    _cached_setup: tuple[SimulatedCoordinator, Member | None, Authenticator],
) -> SimulatedCoordinator:
    return _cached_setup[0]


@pytest.fixture
def alice(_cached_setup: tuple[SimulatedCoordinator, Member, Authenticator]) -> BrowserUser:
    """The owner of Holder A, whose votes need her passkey. She is logged in with that passkey."""
    person = BrowserUser(_cached_setup[1], _cached_setup[2], Client(enforce_csrf_checks=True))
    assert person.log_in()[0] == 200
    return person
