"""What the operator arranges on the node's page before there is anything to approve.

Whom the node believes (R5), which passkeys vote for its holder (R7), and where it writes to them (R33):
what the commands `pin`, `card` and `notify` do.
"""

import secrets
from collections.abc import Mapping
from getpass import getuser

from signers.confirm.html import Forms, Response, page, page_changed, safe, section, shown_hash, to, words
from signers.coordinator.answers import Peer
from signers.coordinator.transport import TransportError
from signers.errors import NodeError
from signers.store.pins import RUN_BY
from signers.vault import channel
from signers.vault.node import Node
from wire.canonical import CanonicalError, parse_json
from wire.credential import Credential
from wire.fields import WireError
from wire.identity import HolderCard, fingerprint_words


class Arranging:
    """The settings pages of one session. trials: the address of the last trial message, by its hash."""

    def __init__(self, node: Node, forms: Forms, trials: dict[str, str]) -> None:
        self._node = node
        self._forms = forms
        self._trials = trials

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> Response | None:
        """None for a path that is not of these. Raises NodeError."""
        kind, _, name = path.removeprefix("/").partition("/")
        views = {
            ("GET", "holders", ""): self._holders,
            ("POST", "holders", ""): lambda: self._pin(form),
            ("GET", "passkeys", ""): self._passkeys,
            ("GET", "passkeys", "add"): lambda: self._passkey(form),
            ("POST", "passkeys", "add"): lambda: self._add_passkey(form),
            ("POST", "passkeys", "remove"): lambda: self._remove_passkey(form),
            ("GET", "messages", ""): self._messages,
            ("POST", "messages", ""): lambda: self._try(form),
            ("POST", "messages", "arrived"): lambda: self._arrived(form),
            ("POST", "messages", "off"): self._off,
        }
        view = views.get((method, kind, name))
        return view() if view else None

    def links(self) -> str:
        """To all of it, and how it stands."""
        store = self._node.store
        pinned, keys = len(store.pins.all()), len(store.card().credentials)
        rows = [
            ("holders", "Other holders", f"{pinned} compared" if pinned else "none compared yet: begin here"),
            ("passkeys", "Passkeys", f"{keys} may approve for you" if keys else "none approves for you yet"),
            (
                "messages",
                "Messages",
                "this node writes to you when a request waits"
                if self._node.telling.address
                else "off: a phone needs them to approve",
            ),
        ]
        if store.anchors.all():
            rows.append(("vaults", "Vaults", "their words, and whether their policies are in force"))
        items = (f'<li><a href="/{path}">{name}</a> <span>{said}</span></li>' for path, name, said in rows)
        return section("Settings", f"<ul>{''.join(items)}</ul>")

    # other holders (R5)

    def _holders(self) -> Response:
        own, pins = self._node.store.card(), self._node.store.pins.all()
        peers = sorted(self._node.unpinned_peers(), key=lambda each: each.name)
        parts = [
            "<p>Call each holder, or meet them. Ask which twelve words <em>their</em> node shows as its own."
            " Say yes only if you read the same here: the site could show you somebody else's node.</p>",
            section("Your own words, for the others", _words_of(own)),
            *map(self._peer, peers),
        ]
        if not peers:
            parts.append("<p>There is no other node to compare now. Come back when more have joined.</p>")
        if peers and self._node.introduces:
            parts.append(
                '<p class="quiet">When a vault of yours is to give one of them a share, your node tells the'
                " other holders that you have compared it.</p>"
            )
        if pins:
            names = "".join(f"<li>{safe(each.label)}, {safe(each.checked_how)}</li>" for each in pins)
            parts.append(section("Compared", f"<ul>{names}</ul>"))
        return page(200, "Other holders", "".join(parts))

    def _peer(self, peer: Peer) -> str:
        card, name = peer.card, safe(peer.name)
        form = self._forms.compared("/holders", f"{name} read out these words", shown=_shown(peer))
        return section(name, _words_of(card) + form, RUN_BY[card.kind])

    def _pin(self, form: Mapping[str, str]) -> Response:
        peer = next((each for each in self._node.unpinned_peers() if _shown(each) == form.get("shown")), None)
        if peer is None:
            raise page_changed()
        self._node.pin_peers([peer], checked_how=form.get("how", ""), pinned_by=getuser())
        return to("/holders")

    # passkeys (R7)

    def _passkeys(self, said: str = "") -> Response:
        credentials = self._node.store.card().credentials
        parts = [f'<p class="done" role="status">{safe(said)}</p>' if said else ""]
        for each in credentials:
            remove = self._forms.form(
                "/passkeys/remove", "<button>Remove it</button>", fingerprint=each.fingerprint().hex()
            )
            parts.append(section(_label(each), remove, f"for {safe(each.rp_id)}"))
        if not credentials:
            parts.append("<p>No passkey approves for you yet.</p>")
        site = safe(self._node.store.setting("coordinator"))
        parts.append(
            f'<p>To add one, open <a href="{site}/account/passkeys">your passkeys on the site</a> on this'
            " machine, and press <strong>Let it approve for my node</strong>.</p>"
        )
        return page(200, "Passkeys", "".join(parts))

    def _passkey(self, form: Mapping[str, str]) -> Response:
        """Where the site's page leads to."""
        text = form.get("credential", "")
        credential = _read(text)
        if self._node.store.card().credential(credential.id):
            return self._passkeys(f"{credential.label or 'This passkey'} approves for you already.")
        add = self._forms.form(
            "/passkeys/add", '<button class="yes">Yes, it is mine</button>', credential=text
        )
        return page(
            200,
            "Is this passkey yours?",
            f"<section><h2>{_label(credential)}</h2><p>for {safe(credential.rp_id)}</p>"
            "<p>Look at your passkeys on the site <strong>on another device</strong>, such as your phone."
            f" It has to show these words:</p>{words(credential.words())}{add}</section>"
            '<p><a href="/">No: leave it out</a></p>',
        )

    def _add_passkey(self, form: Mapping[str, str]) -> Response:
        credential = _read(form.get("credential", ""))
        self._node.add_passkey(credential)
        return self._passkeys(self._delivered(f"{credential.label or 'The passkey'} approves for you now."))

    def _remove_passkey(self, form: Mapping[str, str]) -> Response:
        self._node.remove_passkey(form.get("fingerprint", "-"))
        return self._passkeys(self._delivered("It approves for you no longer."))

    def _delivered(self, done: str) -> str:
        try:
            self._node.deliver()
        except TransportError as error:
            return f"{done} The site does not know yet ({error.message}): the running node will try again."
        return done

    # messages (R33)

    def _messages(self) -> Response:
        is_on = bool(self._node.telling.address)
        off = self._forms.form("/messages/off", "<button>Write no more</button>") if is_on else ""
        # Whoever knows the name reads along.
        topic = f"quorate-{secrets.token_hex(10)}"
        form = self._forms.form(
            "/messages",
            f'<label>Address <input name="address" value="https://ntfy.sh/{topic}" autocomplete="off"'
            ' spellcheck="false" required></label><button class="yes">Send a trial message</button>',
        )
        return page(
            200,
            "Messages to you",
            "<p>When a request waits, this node writes to you what it would do, with a code. With that code"
            " and your passkey you approve on a phone.</p>"
            f"{f'<section><p>It writes to you now.</p>{off}</section>' if is_on else ''}"
            f"<section><h2>{'Another address' if is_on else 'Where to?'}</h2>"
            f"<p>Install the app <strong>ntfy</strong> on your phone, and subscribe there to the topic"
            f" <strong>{topic}</strong>. Who runs ntfy.sh could read the messages, but approve nothing.</p>"
            "<p>Or type another address: of an ntfy of your own, or <code>mailtos://...</code> and others"
            " that apprise knows. Nobody else should read there, and the site must not know it.</p>"
            f"{form}</section>",
        )

    def _try(self, form: Mapping[str, str]) -> Response:
        address = form.get("address", "").strip()
        channel.sender(address)(channel.trial(self._node.identity.node_id))
        # With a key, because the address may contain a password.
        shown = self._node.data_key.mac("quorate/trial-address/v1", address.encode()).hex()
        self._trials.clear()
        self._trials[shown] = address
        yes = self._forms.form(
            "/messages/arrived", '<button class="yes">Yes, and only I read it</button>', shown=shown
        )
        return page(
            200,
            "Did the message arrive?",
            f'<section>{yes}</section><p><a href="/messages">No: try again</a></p>',
        )

    def _arrived(self, form: Mapping[str, str]) -> Response:
        address = self._trials.pop(form.get("shown", ""), "")
        if not address:
            raise NodeError("page_too_old", "send the trial message again")
        self._node.telling.address = address
        return to("/")

    def _off(self) -> Response:
        self._node.telling.address = ""
        return to("/messages")


def _shown(peer: Peer) -> str:
    """Return the hash of all that a pin stores. The node id stands for the keys (R4)."""
    return shown_hash(peer.name, peer.card.node_id, peer.card.kind)


def _words_of(card: HolderCard) -> str:
    return words(fingerprint_words(card.signing_key, card.encryption_key))


def _label(credential: Credential) -> str:
    return safe(credential.label or "A passkey without a name")


def _read(text: str) -> Credential:
    """Raises NodeError bad_passkey."""
    try:
        return Credential.from_json(parse_json(text.encode()))
    except (CanonicalError, WireError) as error:
        raise NodeError("bad_passkey", f"this is no passkey of the site: {error}") from None
