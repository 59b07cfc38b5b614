"""Helpers that create users on a live stack and log them in with a real browser."""

from dataclasses import dataclass, field
from typing import Any

from playwright.sync_api import expect

from tests.live.stack import Stack
from tests.services.browser import Tab

_PASSWORD = "long enough for a test of pages"


@dataclass
class VirtualAuthenticator:
    """The browser's built-in virtual authenticator. Its user is always present and verified."""

    at: Tab
    _session: Any = field(init=False)
    _id: str = field(init=False)

    def __post_init__(self) -> None:
        self._session = self.at.context.new_cdp_session(self.at.page)
        self._session.send("WebAuthn.enable")
        options = {
            "protocol": "ctap2",
            "transport": "internal",
            "hasResidentKey": True,
            "hasUserVerification": True,
            "isUserVerified": True,
            "automaticPresenceSimulation": True,
        }
        made = self._session.send("WebAuthn.addVirtualAuthenticator", {"options": options})
        self._id = made["authenticatorId"]

    def credentials(self) -> list[dict[str, Any]]:
        """Return its credentials, including their private keys."""
        held: list[dict[str, Any]] = self._session.send(
            "WebAuthn.getCredentials", {"authenticatorId": self._id}
        )["credentials"]
        return held

    def clear(self) -> None:
        self._session.send("WebAuthn.clearCredentials", {"authenticatorId": self._id})

    def sync_from(self, other: VirtualAuthenticator) -> None:
        """Copy the other authenticator's credentials, as cloud sync between a user's devices does."""
        for each in other.credentials():
            self._session.send("WebAuthn.addCredential", {"authenticatorId": self._id, "credential": each})


def origin(stack: Stack) -> str:
    return f"http://localhost:{stack.port}"


def add_approver(stack: Stack, username: str, node: str) -> None:
    """Add an approver who is not staff and owns the node."""
    organisation = str(stack.sql("SELECT id FROM vaults_organisation")[0][0])
    options = ("--organisation", organisation, "--username", username, "--role", "approver")
    stack.manage("access", "add-member", *options, "--name", username.title())
    stack.manage("access", "own-node", "--node", stack.node_ids[node], "--owner", username)


def open_account(at: Tab, stack: Stack, username: str) -> None:
    """Log in for the first time, with a recovery code. The browser ends on the passkeys page."""
    code = stack.manage("recover_account", "--username", username)["code"]
    at.open("/account/recover")
    at.page.get_by_label("Invitation or recovery code").fill(code)
    at.page.get_by_label("New password").fill(_PASSWORD)
    at.page.get_by_role("button", name="Set password").click()
    expect(at.page.get_by_role("heading", level=1)).to_have_text("Passkeys")
