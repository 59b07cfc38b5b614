"""A coordinator with content on every page, served by uvicorn as in production, for tests in a real browser.

One server and one browser serve a whole test file. The rows are committed once and deleted at its end.
"""

import contextlib
import threading
import time
from base64 import b64encode
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any

import uvicorn
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from django.contrib.auth.models import User
from django.core.management import call_command
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from config.asgi import application
from product import KEEP_ALIVE_S
from quorate.accounts.models import Passkey
from quorate.accounts.services import recovery
from tests.chains.eip712_builders import encode_document, permit
from tests.chains.evm_builders import BOOK, PAYEE, transaction, usdc_transfer
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.console.forms.form_urls import urls_of_forms
from tests.services.browser import Tab
from tests.tss.key_transfers import export_params, import_params
from tests.tss.request_helpers import assign_nodes, create_member, overwrite_policy, replace_holder
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.models import TssRequest
from vaults import policies
from vaults import services as vaults
from vaults.models import Vault
from vaults.services import HolderChoice
from wire.intents.intent import REQUEST_TYPES
from wire.intents.sign_batch import SignBatch, SignPayload


@dataclass
class PopulatedServer:
    """A running coordinator and the URLs of its pages.

    `pages`, `requests` and `jobs` map the name of a screenshot to the URL of its page. `codes` maps a user
    name to the recovery code for the first login.
    """

    coordinator: SimulatedCoordinator
    origin: str
    pages: dict[str, str]
    requests: dict[str, str]
    jobs: dict[str, str]
    codes: dict[str, str]
    password: str = "long enough for a test of pages"

    def enter(self, at: Tab, username: str) -> None:
        """Log in with the user's recovery code. The browser ends on the passkeys page."""
        at.open("/account/recover")
        at.page.get_by_label("Invitation or recovery code").fill(self.codes[username])
        at.page.get_by_label("New password").fill(self.password)
        at.page.get_by_role("button", name="Set password").click()
        expect(at.page.get_by_role("heading", level=1)).to_have_text("Passkeys")


def commit[T](act: Callable[[], T]) -> T:
    """Run `act` on another connection and return its result, so that its rows are visible to the server and
    outlive the test.
    """

    def run() -> T:
        try:
            return act()
        finally:
            connection.close()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(run).result()


def install_passkey(at: Tab, device: Authenticator, username: str) -> None:
    """Add the passkey to the account and to a virtual authenticator that always verifies its user."""
    user = User.objects.get(username=username)
    credential = device.credential("laptop")
    kept = {"user": user, "credential_id": device.id.hex(), "credential": credential.to_json()}
    commit(lambda: Passkey.objects.create(**kept))
    session = at.context.new_cdp_session(at.page)
    session.send("WebAuthn.enable")
    options = {
        "protocol": "ctap2",
        "transport": "internal",
        "hasResidentKey": True,
        "hasUserVerification": True,
        "isUserVerified": True,
        "automaticPresenceSimulation": True,
    }
    made = session.send("WebAuthn.addVirtualAuthenticator", {"options": options})
    secret = device.p256.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
    held = {
        "credentialId": b64encode(device.id).decode(),
        "isResidentCredential": True,
        "rpId": device.rp_id,
        "privateKey": b64encode(secret).decode(),
        "userHandle": b64encode(b"user").decode(),
        "signCount": device.counter,
    }
    session.send("WebAuthn.addCredential", {**made, "credential": held})


def create_requests(coordinator: SimulatedCoordinator) -> dict[str, TssRequest]:
    """Create a request of every type and return them by screenshot name. A group has one open request at a
    time.
    """
    a, b, c = coordinator.signers
    (dora, erin, frida, grace) = coordinator.join("Dora", "Erin", "Frida", "Grace")
    signing_group = coordinator.new_group(type="SigningGroup", signers=[dora, a])
    recovery_group = coordinator.new_group(type="RecoveryGroup", signers=[erin, frida, c])
    source = {"type": "KeyGenFromKeyGroup", "source_group_id": str(coordinator.group.id)}
    for group in (signing_group, recovery_group):
        coordinator.succeeded(group, **source)
    made = {"KeyGen": TssRequest.objects.get(type="KeyGen")}
    made["signed"] = coordinator.sign(coordinator.started(**sign_params()))
    overwrite_policy(coordinator, creators={type: ["robot"] for type in REQUEST_TYPES}, export_approvals=3)
    a.new_card("both", Authenticator())

    def rejected(**changes: Any) -> TssRequest:
        request = coordinator.request(**changes)
        b.decide(request, "reject", reason="not \u202eagreed")
        return request

    made["Refresh"] = rejected(type="Refresh")
    made["Export"] = rejected(**export_params(coordinator))
    made["PolicyChange"] = rejected(type="PolicyChange", target_group_id="", policy={"required_approvals": 3})
    messages = tuple(
        SignPayload("raw", each, (0,)) for each in (usdc_transfer(), transaction(PAYEE, b"call"), b"Hello")
    )
    typed = SignPayload("evm-typed", encode_document(permit()), (0,))
    payment = sign_params(batch=SignBatch("ecdsa", "", (), (*messages, typed)))
    overwrite_policy(coordinator, book=BOOK.to_json())
    made["Sign"] = coordinator.request(**payment, description="Rent, live evil p\u0430yment")
    made["RoleChange"] = coordinator.request(signing_group, type="RoleChange", original_main="retired")
    made["Erase"] = rejected(type="Erase", target_group_id=str(recovery_group.id))
    holders = [HolderChoice(each.node_id) for each in (erin, frida)]
    made["Reshare"] = coordinator.request(recovery_group, type="Reshare", threshold=2, holders=holders)
    made["KeyGenFromKeyGroup"] = coordinator.request(
        coordinator.new_group(type="SigningGroup", signers=[grace, a]), **source
    )
    replace_holder(coordinator, b, grace)
    made["Recovery"] = coordinator.request(type="Recovery", source_group_id=str(recovery_group.id))

    vault = vaults.create_vault(
        actor=coordinator.actor, organisation=coordinator.organisation, name="Savings", type="Org-Controlled"
    )
    other = replace(coordinator, vault=vault, group=coordinator.new_group(vault=vault))
    usual = policies.current_policy(vault).to_json()["creators"]
    overwrite_policy(other, creators=usual | {"Import": ["robot"]})
    made["Import"] = other.request(**import_params(a))
    return made


def _pages(vault: Vault) -> dict[str, str]:
    plain = {
        name: reverse(f"admin:{name}")
        for name in ("index", "inbox", "setup", "requests", "vaults", "nodes", "states")
    }
    account = {
        f"account-{name or 'home'}": f"/account/{name}" for name in ("", "passkeys", "totp", "password")
    }
    recovery = vault.groups.get(type="RecoveryGroup")
    plain["group"] = reverse("admin:group", args=[vault.pk, recovery.pk])
    tabs = ("vault", "transfers", "vault_receive", "vault_holders", "vault_policy", "vault_recovery")
    plain |= {name: reverse(f"admin:{name}", args=[vault.pk]) for name in tabs}
    return {**plain, **account, "api": "/docs/api"}


def _request_pages(requests: dict[str, TssRequest]) -> dict[str, str]:
    asked = {f"request-{name}": reverse("admin:request", args=[each.id]) for name, each in requests.items()}
    return {**asked, "ceremony": reverse("admin:ceremony", args=[requests["KeyGen"].id])}


def _create_users(coordinator: SimulatedCoordinator) -> dict[str, str]:
    """Create the users and return their recovery codes.

    They are a superuser, an administrator of the organisation, an approver who owns the node of Holder A, two
    auditors, and a user who is not a member yet.
    """
    assign_nodes(create_member(coordinator, "ann", "approver"), coordinator.signers[0])
    create_member(coordinator, "adele", "admin")
    create_member(coordinator, "ada", "auditor")
    create_member(coordinator, "pat", "auditor")
    User.objects.create(username="new")
    User.objects.create(username="root", is_staff=True, is_superuser=True)
    return {
        user.username: recovery.create_recovery_code(actor=SYSTEM, user=user) for user in User.objects.all()
    }


@contextlib.contextmanager
def serve() -> Iterator[str]:
    """Run the web server in a thread of this process, and yield its origin."""
    options = {"log_level": "warning", "timeout_keep_alive": KEEP_ALIVE_S}
    server = uvicorn.Server(uvicorn.Config(application, host="127.0.0.1", port=0, **options))
    thread = threading.Thread(target=server.run)
    thread.start()
    try:
        while not server.started:
            assert thread.is_alive()
            time.sleep(0.01)
        yield f"http://localhost:{server.servers[0].sockets[0].getsockname()[1]}"
    finally:
        server.should_exit = True
        thread.join(30)


@contextlib.contextmanager
def empty_afterwards() -> Iterator[None]:
    """Delete all committed rows at the end of the block."""
    try:
        yield
    finally:
        call_command("flush", verbosity=0, interactive=False)
        # The order matters: returning a connection opens the pool again.
        connection.close()
        connection.close_pool()


@contextlib.contextmanager
def populated_server() -> Iterator[PopulatedServer]:
    """Populate the database and serve it. The database must be accessible and empty."""
    with empty_afterwards():
        coordinator = SimulatedCoordinator.with_key()
        made = create_requests(coordinator)
        requests, codes = _request_pages(made), _create_users(coordinator)
        jobs = {
            f"desk-{name}": address
            for name, address in urls_of_forms(coordinator, made["PolicyChange"]).items()
        }
        for name in ("desk-log_export", "desk-payments", "desk-book_export", "desk-key_report_file"):
            del jobs[name]  # These are downloads, not pages.
        for name in ("desk-prove_history", "desk-settle_conflict"):
            del jobs[name]  # These need another state of the vault, and have their own test.
        with serve() as origin:
            yield PopulatedServer(coordinator, origin, _pages(coordinator.vault), requests, jobs, codes)
