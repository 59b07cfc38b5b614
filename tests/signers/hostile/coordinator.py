"""A coordinator that does nothing by itself: each method delivers one chosen response to one real node."""

from base64 import b64encode
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any

from signers.coordinator.transport import TransportError
from tests.signers.fake_coordinator import Ceremony, Request
from tests.signers.world import VAULT, World
from wire.approval import APPROVE, NodeApproval
from wire.ceremony_context import signing_context
from wire.envelope import ROUND_MESSAGE, Envelope
from wire.freeze import SignedFreeze

_LISTS = ("requests", "closed", "starts", "messages", "aborts", "ended", "certificates", "passkeys")


class Coordinator:
    """It keeps every decision that it ever received, so it can replay an approval that was taken back."""

    def __init__(self, world: World) -> None:
        self.world = world
        self._response: dict[str, Any] = {}
        self._changes: list[dict[str, Any]] = []
        self._decisions: dict[NodeApproval, None] = {}
        self._envelopes: list[Envelope] = []
        mailbox = world.mailbox
        mailbox._decide = lambda decision: self._decisions.setdefault(decision)
        mailbox._message = self._keep_envelope
        mailbox._refuse = lambda *arguments: None
        mailbox._answer = lambda *arguments: self._answer()
        mailbox.tamper_policies = lambda _, news: news.update(decrees=self._changes)

    def _answer(self) -> dict[str, Any]:
        response, self._response = self._response, {}
        return {**{name: [] for name in _LISTS}, "errors": [], "audit": None, "server_time": 0, **response}

    def _keep_envelope(self, data: bytes) -> str:
        """Keep every message, also after an abort."""
        self._envelopes.append(envelope := Envelope.parse(data))
        if envelope.type == ROUND_MESSAGE:
            self.world.mailbox._ceremony(envelope.session_id.hex()).slots.setdefault(envelope.slot, data)
        return ""

    def deliver(self, name: str, **response: Any) -> None:
        """Give the node this response, and collect what it sends next."""
        self._response = response
        self.world.sync(name, name)

    def _documents(self, request: Request, with_vetoes: bool) -> dict[str, Any]:
        decisions = [
            each.to_json()
            for each in self._decisions
            if each.digest == request.intent.digest() and (with_vetoes or each.decision == APPROVE)
        ]
        return {**self.world.mailbox.documents(request), "decisions": decisions, "decrees": []}

    def show(self, name: str, request: Request, with_vetoes: bool = False) -> None:
        self.deliver(name, requests=[{"documents": self._documents(request, with_vetoes)}])

    def report(self, name: str, request: Request, state: str) -> None:
        self.deliver(name, closed=[{"digest": request.digest, "state": state}])

    def claim_success(self, name: str, change: Request) -> None:
        """Present a governance change as decided, with whatever approvals it has."""
        self._changes = [{**self._documents(change, with_vetoes=False), "certificate": ""}]
        self.world.nodes[name].policy_sync._paused_until = 0
        self.world.announce(name)
        self._changes = []

    def freeze(self, name: str) -> SignedFreeze:
        """Let a holder freeze the vault, and return the statement that the coordinator received."""
        with suppress(TransportError):
            self.world.nodes[name].freeze(VAULT, "")
        own = self.world.node_id(name)
        return next(each for each in self.world.store(name).freezes.active(VAULT) if each.card.node_id == own)

    def relay(self, name: str, freeze: SignedFreeze) -> None:
        proof = [b64encode(each).decode() for each in self.world.mailbox.certificates]
        self.deliver(name, freezes=[{"freeze": freeze.to_json(), "certificates": proof}])

    def start(self, request: Request, names: Sequence[str], attempt: int) -> Ceremony:
        signers = tuple(map(self.world.node_id, names))
        ceremony = Ceremony(signing_context(request.intent, request.manifest, attempt, signers), signers)
        known = next((each for each in request.ceremonies if each.session_id == ceremony.session_id), None)
        if known is None:
            request.ceremonies.append(ceremony)
        start = {"session_id": ceremony.session_id, "attempt": attempt, "dealers": list(signers)}
        for name in names:
            self.deliver(name, starts=[{**start, "documents": self._documents(request, with_vetoes=False)}])
        return known or ceremony

    def relay_round(self, name: str, ceremony: Ceremony, number: int) -> None:
        if envelopes := ceremony.round_for(self._index(name, ceremony), number):
            encoded = [b64encode(each).decode() for each in envelopes]
            self.deliver(
                name, messages=[{"session_id": ceremony.session_id, "round": number, "envelopes": encoded}]
            )

    def shares_sent(self, name: str) -> Iterable[tuple[str, str]]:
        """Yield the digest and session id of each signature share that the node has sent."""
        for envelope in self._envelopes:
            ceremony = self.world.mailbox._ceremony(envelope.session_id.hex())
            is_last = (envelope.type, envelope.round) == (ROUND_MESSAGE, ceremony.rounds - 1)
            if is_last and envelope.sender == self._index(name, ceremony):
                yield ceremony.context.digest.hex(), ceremony.session_id

    def _index(self, name: str, ceremony: Ceremony) -> int:
        node_id = self.world.node_id(name)
        return ceremony.index_of(node_id) if node_id in ceremony.node_ids else 0
