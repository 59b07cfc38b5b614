"""The setup pages: pins of other holders (R5), passkeys (R7) and the address for notifications (R33).

They do the same as the commands `pin`, `card` and `notify`.
"""

import secrets
from collections.abc import Mapping
from getpass import getuser

from signers.checks.holders.holdings import describe_roles, name_nodes
from signers.coordinator.responses import ListedPeer
from signers.coordinator.transport import call_outside
from signers.errors import NodeError
from signers.store.tables.pins import RUN_BY, PinStore
from signers.web.background_calls import NO_ANSWER_YET
from signers.web.forms import content_hash, stale_page_error
from signers.web.rendering import PageRenderer, PageResponse
from signers.workflow import repairs
from signers.workflow.node import SignerNode
from signers.workflow.notifications import notification_transport
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.holders.holder_card import HolderCard, identity_hash
from wire.holders.passkey_credential import PasskeyCredential

_UNNAMED_PASSKEY = "Unnamed passkey"
_TOPIC_SALT_SETTING = "ntfy_topic_salt"


class SetupPages:
    """The setup views, for one browser session.

    `tested_addresses` outlives the request. It holds the address of the last test notification under its MAC.
    """

    def __init__(self, node: SignerNode, renderer: PageRenderer, tested_addresses: dict[str, str]) -> None:
        self._node = node
        self._renderer = renderer
        self._tested_addresses = tested_addresses

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> PageResponse | None:
        """Run the view for a path, or return None if the path is not a setup page. Raises NodeError."""
        section, _, action = path.removeprefix("/").partition("/")
        views = {
            ("GET", "holders", ""): self._holders_page,
            ("POST", "holders", ""): lambda: self._pin_peer(form),
            ("POST", "holders", "unpin"): lambda: self._unpin(form),
            ("POST", "holders", "rename"): lambda: self._rename_pin(form),
            ("GET", "passkeys", ""): self._passkeys_page,
            ("GET", "passkeys", "add"): lambda: self._add_passkey_page(form),
            ("POST", "passkeys", "add"): lambda: self._add_passkey(form),
            ("POST", "passkeys", "remove"): lambda: self._remove_passkey(form),
            ("GET", "messages", ""): self._notifications_page,
            ("POST", "messages", ""): lambda: self._send_test_notification(form),
            ("POST", "messages", "arrived"): lambda: self._enable_notifications(form),
            ("POST", "messages", "off"): self._disable_notifications,
        }
        view = views.get((method, section, action))
        return view() if view else None

    def _holders_page(self) -> PageResponse:
        try:
            peers, problem = sorted(self._node.unpinned_peers(), key=lambda peer: peer.name), ""
        except NodeError as error:
            peers, problem = [], error.message
        store = self._node.store
        pins, removed = (
            {pin.node_id: (pin.label, pin.checked_how) for pin in store.pins.all()},
            store.pins.removed(),
        )
        for node_id in store.cards.node_ids():
            if node_id not in {*removed, self._node.identity.node_id}:
                pins.setdefault(node_id, (node_id, "introduced by other holders"))
        roles = describe_roles(store)
        return self._renderer.render(
            "holders.html",
            own_fingerprint=_fingerprint(self._node.store.card()),
            peers=[
                (
                    peer.name,
                    RUN_BY[peer.card.kind],
                    _fingerprint(peer.card),
                    _peer_hash(peer, store.pins),
                    peer.card.node_id in removed,
                )
                for peer in peers
            ],
            sends_introductions=self._node.can_introduce,
            pins=[(node_id, *texts, roles[node_id]) for node_id, texts in pins.items()],
            problem=problem,
        )

    def _unpin(self, form: Mapping[str, str]) -> PageResponse:
        store, node_id = self._node.store, form.get("node", "")
        (name,) = name_nodes(store, (node_id,))
        if node_id not in store.pins.removed():
            repairs.unpin(store, node_id)
        return self._renderer.message(200, "Node unpinned", f"Your node gives {name} no new share.")

    def _rename_pin(self, form: Mapping[str, str]) -> PageResponse:
        self._node.store.pins.rename(form.get("node", ""), form.get("name", ""), self._node.data_key)
        return self._renderer.redirect("/holders")

    def _pin_peer(self, form: Mapping[str, str]) -> PageResponse:
        peers, pins = self._node.unpinned_peers(), self._node.store.pins
        peer = next((peer for peer in peers if _peer_hash(peer, pins) == form.get("shown")), None)
        if peer is None:
            raise stale_page_error()
        self._node.pin_peers([peer], checked_how=form.get("how", ""), pinned_by=getuser())
        return self._renderer.redirect("/holders")

    def _passkeys_page(self, message: str = "") -> PageResponse:
        return self._renderer.render(
            "passkeys.html",
            message=message,
            passkeys=[
                (credential.label or _UNNAMED_PASSKEY, credential.rp_id, credential.fingerprint().hex())
                for credential in self._node.store.card().credentials
            ],
            coordinator_url=self._node.store.setting("coordinator"),
        )

    def _add_passkey_page(self, form: Mapping[str, str]) -> PageResponse:
        """Ask the holder to confirm the passkey that a link from the coordinator's console carries."""
        credential_json = form.get("credential", "")
        credential = _parse_credential(credential_json)
        if self._node.store.card().find_credential(credential.id):
            return self._passkeys_page(f"{credential.label or 'This passkey'} can already approve for you.")
        return self._renderer.render(
            "add_passkey.html",
            label=credential.label or _UNNAMED_PASSKEY,
            rp_id=credential.rp_id,
            fingerprint=credential.fingerprint(),
            is_in_account=self._is_in_account(credential),
            credential_json=credential_json,
            coordinator_url=self._node.store.setting("coordinator"),
        )

    def _is_in_account(self, credential: PasskeyCredential) -> bool:
        """Return whether the coordinator lists the passkey, as any website can link here with its own.

        A holder who compares the fingerprint with the coordinator's page learns no more than this (R7).
        """
        try:
            return credential.fingerprint() in self._node.transport.account_passkeys()
        except NodeError as error:
            if error.code == NO_ANSWER_YET:
                raise
            return False

    def _add_passkey(self, form: Mapping[str, str]) -> PageResponse:
        credential = _parse_credential(form.get("credential", ""))
        self._node.add_passkey(credential)
        return self._passkeys_page(f"{credential.label or 'The passkey'} can now approve for you.")

    def _remove_passkey(self, form: Mapping[str, str]) -> PageResponse:
        self._node.remove_passkey(form.get("fingerprint", "-"))
        return self._passkeys_page("The passkey can no longer approve for you.")

    def _notifications_page(self, *, address_mac: str = "", error: str = "") -> PageResponse:
        # Anybody who knows an ntfy topic can read its messages. The topic survives a reload, because the
        # holder may already have typed it into a phone, and changes whenever an address is stored.
        salt = self._node.store.setting(_TOPIC_SALT_SETTING).encode()
        return self._renderer.render(
            "notifications.html",
            400 if error else 200,
            enabled=bool(self._node.notifier.address),
            topic=f"quorate-{self._node.data_key.mac('quorate/ntfy-topic/v1', salt)[:10].hex()}",
            address_mac=address_mac,
            error=error,
        )

    def _send_test_notification(self, form: Mapping[str, str]) -> PageResponse:
        address = form.get("address", "").strip()
        try:
            text = notification_transport.build_test_notification(self._node.identity.node_id)
            call_outside("notify", address, lambda: notification_transport.make_sender(address)(text))
        except NodeError as error:
            return self._notifications_page(error=error.message)
        # The form carries a MAC instead of a hash, because the address may contain a password.
        address_mac = self._node.data_key.mac("quorate/trial-address/v1", address.encode()).hex()
        self._tested_addresses.clear()
        self._tested_addresses[address_mac] = address
        return self._notifications_page(address_mac=address_mac)

    def _enable_notifications(self, form: Mapping[str, str]) -> PageResponse:
        """Store the address at which, as the holder confirms, the test notification has arrived."""
        address = self._tested_addresses.pop(form.get("shown", ""), "")
        if not address:
            raise NodeError("page_too_old", "this page has expired: send the test notification again")
        self._node.store.set_setting(_TOPIC_SALT_SETTING, secrets.token_hex(16))
        self._node.notifier.address = address
        return self._renderer.redirect("/")

    def _disable_notifications(self) -> PageResponse:
        self._node.notifier.address = ""
        return self._renderer.redirect("/messages")


def _peer_hash(peer: ListedPeer, pins: PinStore) -> str:
    """Return the hash of everything that a pin stores. The node id commits to the node's keys (R4)."""
    # The coordinator can hold up the form, which must not undo an Unpin that was made in the meantime.
    revision = pins.revision() if peer.card.node_id in pins.removed() else ""
    return content_hash(peer.name, peer.card.node_id, peer.card.kind, revision)


def _fingerprint(card: HolderCard) -> bytes:
    return identity_hash(card.signing_key, card.encryption_key)


def _parse_credential(text: str) -> PasskeyCredential:
    """Parse a passkey credential from JSON. Raises NodeError bad_passkey."""
    try:
        return PasskeyCredential.from_text(text)
    except (CanonicalError, WireError) as error:
        raise NodeError("bad_passkey", f"the link does not contain a valid passkey: {error}") from None
