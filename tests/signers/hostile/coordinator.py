"""A coordinator that does nothing by itself: each method delivers one chosen response to one real node."""

from base64 import b64encode
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any
from unittest.mock import patch

from mpc import schemes
from signers.coordinator.transport import HttpTransport
from tests.signers.fake_coordinator import OPEN, Ceremony, Group, Request
from tests.signers.world import VAULT, World
from wire.ceremonies.ceremony_context import session_context, signing_context
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope
from wire.ceremonies.share_set_statement import ABANDONED, SignedSetStatement
from wire.policy.policy_statement import SignedPolicyStatement
from wire.votes.approval import APPROVE, NodeApproval
from wire.votes.freeze import SignedFreeze
from wire.votes.not_frozen import NotFrozen

_LISTS = ("requests", "closed", "starts", "messages", "aborts", "ended", "certificates", "passkeys")

# It is called after each delivery, with the node's name and the approvals and round messages that it sent.
Observer = Callable[[str, list[NodeApproval | Envelope]], None]


def _encoded(items: Iterable[bytes]) -> list[str]:
    return [b64encode(each).decode() for each in items]


class Coordinator:
    """It keeps every decision and message that it ever received, so it can replay what was taken back."""

    def __init__(self, world: World, observer: Observer) -> None:
        self.world, self.mailbox, self._observer = world, world.mailbox, observer
        self.decisions: dict[NodeApproval, None] = {}
        self.not_frozen_answers: list[NotFrozen] = []
        # The governance changes of the current delivery.
        self.offered: Sequence[Request] = ()
        # It returns the former holders in whose names the attacker approves a request.
        self.list_forgers: Callable[[Request], Iterable[str]] = lambda request: ()
        self._first_sets = {each.certificate.hash() for each in self.mailbox.groups.values()}
        self._response: dict[str, Any] = {}
        self._news: dict[str, Any] = {}
        self._received: list[NodeApproval | Envelope] = []
        self.mailbox._decide = self._keep_decision
        self.mailbox._message = self._keep_envelope
        self.mailbox._refuse = self.mailbox._state = lambda *arguments: None
        self.mailbox._answer = lambda *arguments: self._answer()
        self.mailbox.tamper_policies = self._replace_news

    def _replace_news(self, node_id: str, news: dict[str, Any]) -> None:
        news.update({"decrees": [], "groups": [], "statements": [], "history": [], **self._news})
        # A node would discard the whole response as malformed.
        if not news["history"]:
            del news["history"]

    def _answer(self) -> dict[str, Any]:
        response, self._response = self._response, {}
        # No check may depend on this claim, so every response makes it about every decision.
        if digests := sorted({each.digest.hex() for each in self.decisions}):
            response = {"uncounted": digests, **response}
        return {**{name: [] for name in _LISTS}, "errors": [], "audit": None, "server_time": 0, **response}

    def _keep_decision(self, decision: NodeApproval) -> None:
        if decision not in self.decisions and decision.decision == APPROVE:
            self._received.append(decision)
        self.decisions[decision] = None

    def _keep_envelope(self, data: bytes) -> str:
        """Keep every message, also after an abort."""
        envelope = Envelope.parse(data)
        slots = self.mailbox._ceremony(envelope.session_id.hex()).slots
        if envelope.type == ROUND_MESSAGE and slots.get(envelope.slot) != data:
            slots.setdefault(envelope.slot, data)
            self._received.append(envelope)
        return ""

    def _observe(self, name: str) -> None:
        received, self._received = self._received, []
        self._observer(name, received)
        self.offered = ()

    def deliver(self, name: str, **response: Any) -> None:
        """Give the node this response, and collect what it sends next."""
        self._response = response
        self.world.sync(*[name] * (2 if response else 1))
        self._observe(name)

    # Requests

    def _documents(self, request: Request, with_vetoes: bool = False) -> dict[str, Any]:
        digest = request.intent.digest()
        known = [each for each in self.decisions if each.digest == digest]
        shown = [
            *(each for each in known if with_vetoes or each.decision == APPROVE),
            *request.passkeys.values(),
            *(self.sign_as(name, digest) for name in self.list_forgers(request)),
        ]
        documents = {**self.mailbox.documents(request), "decisions": [each.to_json() for each in shown]}
        # A request without proofs takes the node's cached path.
        is_known = request.intent.sign and request.intent.source.certificate_hash in self._first_sets
        return documents | {"decrees": []} | ({"certificates": []} if is_known else {})

    def _decrees(self, changes: Sequence[Request]) -> list[dict[str, Any]]:
        """Present governance changes as decided, with whatever approvals they have."""
        self.offered = changes
        return [*map(self._as_completed, changes)]

    def _as_completed(self, request: Request) -> dict[str, Any]:
        decisions = self._documents(request)["decisions"]
        if request.intent.history is not None:
            return self.mailbox.entry_of(request) | {"decisions": decisions}
        certificate = next((each.certificate for each in request.ceremonies if each.certificate), b"")
        return {**request.texts(), "decisions": decisions, "certificate": b64encode(certificate).decode()}

    def show(
        self, name: str, request: Request, changes: Sequence[Request] = (), with_vetoes: bool = False
    ) -> None:
        documents = {**self._documents(request, with_vetoes), "decrees": self._decrees(changes)}
        self.deliver(name, requests=[{"documents": documents}])

    def show_outside_votes(self, name: str, request: Request, forged: Iterable[NodeApproval] = ()) -> None:
        votes = [*(each.to_json() for each in forged), *self._documents(request)["decisions"]]
        self.deliver(name, outside_votes=votes)

    def report(self, name: str, requests: Iterable[Request], state: str) -> None:
        self.deliver(name, closed=[{"digest": each.digest, "state": state} for each in requests])

    def announce(
        self,
        name: str,
        changes: Sequence[Request] = (),
        rosters: Iterable[Group] = (),
        statements: Iterable[SignedPolicyStatement] = (),
        entries: Iterable[Request] = (),
        withheld: Iterable[Group] = (),
    ) -> None:
        """Answer the node's policy statement with these changes, rosters and statements of other nodes.

        The node can also download the `entries`. The list of certificates leaves out the `withheld` sets.
        """
        hidden = {each.certificate.encode() for each in withheld}
        self.mailbox.entries = {each.digest: self._as_completed(each) for each in entries}
        self._news = {
            "certificates": _encoded(each for each in self.mailbox.certificates if each not in hidden),
            "history": list(self.mailbox.entries_by_id()),
            "decrees": self._decrees(changes),
            "groups": [
                {
                    "manifest": each.manifest.encode().decode(),
                    "certificate_hash": each.certificate.hash().hex(),
                }
                for each in rosters
            ],
            "statements": [each.to_json() for each in statements],
        }
        self.world.nodes[name].policy_sync._paused_until = 0
        self.world.announce(name)
        self._news = {}
        self._observe(name)

    def freeze(self, name: str) -> SignedFreeze:
        """Let a holder freeze the vault, and return the statement that the coordinator received."""
        with patch.object(HttpTransport, "freeze"):
            return self.world.nodes[name].freeze(VAULT, "")

    def relay_freeze(self, name: str, freeze: SignedFreeze) -> None:
        proof = _encoded(self.mailbox.certificates)
        self.deliver(name, freezes=[{"freeze": freeze.to_json(), "certificates": proof}])

    # Ceremonies

    def open_attempt(self, request: Request, dealers: str, attempt: int) -> Ceremony:
        node_ids = tuple(map(self.world.node_id, dealers))
        if request.intent.makes_shares:
            rosters = request.manifest, request.source_manifest
            context = session_context(request.intent, *rosters, attempt, node_ids)
        else:
            context = signing_context(request.intent, request.source_manifest, attempt, node_ids)
        ceremony = Ceremony(context, node_ids)
        known = next((each for each in request.ceremonies if each.session_id == ceremony.session_id), None)
        if known is None:
            request.ceremonies.append(ceremony)
        return known or ceremony

    def start(self, name: str, request: Request, ceremony: Ceremony) -> None:
        start = {
            "session_id": ceremony.session_id,
            "attempt": ceremony.context.attempt,
            "dealers": list(ceremony.dealers),
            "documents": self._documents(request),
        }
        self.deliver(name, starts=[start])

    def relay_round(self, name: str, ceremony: Ceremony, number: int) -> None:
        if envelopes := ceremony.round_for(ceremony.index_of(self.world.node_id(name)), number):
            messages = {"session_id": ceremony.session_id, "round": number, "envelopes": _encoded(envelopes)}
            self.deliver(name, messages=[messages])

    def end(self, name: str, ceremony: Ceremony) -> None:
        """Report an attempt as failed."""
        ended = {"session_id": ceremony.session_id, "state": "failed", "reason": "", "certificate": None}
        self.deliver(name, ended=[ended])

    def certify(self, request: Request, ceremony: Ceremony) -> Group | None:
        """Return the new shares of a ceremony whose last messages have just arrived."""
        if ceremony.state == OPEN and ceremony.is_complete:
            self.mailbox._conclude(ceremony)
            return self.mailbox.groups[request.manifest.group_id] if ceremony.certificate else None
        return None

    def show_certificates(self, name: str, groups: Iterable[Group]) -> None:
        self.deliver(name, certificates=_encoded(each.certificate.encode() for each in groups))

    def show_erasure(self, name: str, request: Request, ceremony: Ceremony, main: Group) -> None:
        """Deliver an Erase with the key proof of a complete attempt."""
        parts = schemes.combine(ceremony.context, main.certificate.statement, ceremony.transcript())
        proof = b64encode(b"".join(each.signature for each in parts)).decode()
        self.deliver(name, erasures=[{"documents": self._documents(request), "proof": proof}])

    # The service signer and the former holders, whose identity keys the coordinator has

    def sign_as(self, name: str, digest: bytes, reason: str = "") -> NodeApproval:
        """Return an approval that the node has never seen, and that has no share proof."""
        node = self.world.nodes[name]
        approval = NodeApproval(digest, APPROVE, node.identity.node_id, node.store.now(), reason)
        return approval.signed_by(node.identity.sign)

    def list_forged_approvals(self, name: str, digest: bytes) -> list[NodeApproval]:
        """Return approvals in the node's name with the proofs of real approvals, and one without a proof.

        Their text names the latest requests, as that of a holder who was warned of a double payment does.
        """
        latest = " ".join(each.digest[:40] for each in self.mailbox.requests[-8:])
        forged = self.sign_as(name, digest, latest)
        real = (each for each in self.decisions if each.digest == digest or each.node_id == forged.node_id)
        return [*(replace(forged, proof=each.proof) for each in real if each.proof), forged]

    def forge_approval(self, name: str, request: Request) -> None:
        identity = self.world.nodes[name].identity
        approval = NodeApproval(request.intent.digest(), APPROVE, identity.node_id, request.intent.not_before)
        self._keep_decision(approval.signed_by(identity.sign))
        self._observe(name)

    def forge_statement(self, name: str, like: SignedPolicyStatement) -> SignedPolicyStatement:
        identity = self.world.nodes[name].identity
        return replace(like, node_id=identity.node_id, open_ceremony=False).signed_by(identity.sign)

    def forge_abandonment(self, name: str, request: Request, ceremony: Ceremony) -> None:
        """Make the node claim in later attempts that it has abandoned this one, whatever it has signed."""
        node, target = self.world.nodes[name], request.intent.target
        session_id = bytes.fromhex(ceremony.session_id)
        statement = SignedSetStatement(
            ABANDONED,
            VAULT,
            target.group_id,
            target.epoch,
            session_id,
            node.identity.node_id,
            node.store.now(),
        )
        node.store.statements.add(statement.signed_by(node.identity.sign), own=False)
