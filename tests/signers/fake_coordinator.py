"""An in-memory coordinator that implements the node API, so that real nodes can run real ceremonies.

It replaces only the network: requests, approvals, envelopes and certificates are real. `tamper` can change
every response before the node sees it, which simulates a hostile coordinator.
"""

import copy
from base64 import b64decode, b64encode
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from mpc import schemes
from mpc.certificate import Certificate
from mpc.dealing import certificate_of
from mpc.dealing_messages import (
    ROUND_ACTIVATED,
    ROUND_PREPARED,
    Prepared,
    collect_share_proofs,
    parse_prepared,
)
from mpc.session import SessionContext
from mpc.signing import SCHEMES, Signature, SigningContext
from signers.coordinator.responses import (
    HistoryDocuments,
    NodeSyncResponse,
    PolicySyncResponse,
    RequestDocuments,
)
from signers.coordinator.transport import TransportError
from tests.signers.pairing_relay import PairingRelay, origin_of
from wire.ceremonies.abort import Abort
from wire.ceremonies.ceremony_context import choose_dealers, dealing_source, session_context, signing_context
from wire.ceremonies.envelope import ABORT, ROUND_MESSAGE, Envelope
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.codec.canonical_json import canonical_bytes, parse_json
from wire.history.proofs import list_named_sets
from wire.holders.introduction import SignedIntroduction
from wire.holders.manifest import Manifest
from wire.intents.intent import ERASE, REFRESH, Intent
from wire.node_api.setup_report import SetupReport
from wire.policy.policy_statement import SignedPolicyStatement
from wire.policy.required_approvals import all_voters, required_votes
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE, REJECT, WITHDRAW, NodeApproval
from wire.votes.passkey_approval import PasskeyApproval
from wire.votes.vote_checks import complete_voters, holder_cards

ROUNDS = 4
OPEN, SUCCEEDED, FAILED = "open", "succeeded", "failed"
# The coordinator reports the state of a ceremony in lower case, but that of a request with a capital letter.
_REQUEST_STATES = {SUCCEEDED: "Succeeded", FAILED: "Failed"}


@dataclass
class Ceremony:
    """One attempt of a request, with its message slots and its result."""

    context: SessionContext | SigningContext
    dealers: tuple[str, ...]
    state: str = OPEN
    reason: str = ""
    certificate: bytes = b""
    slots: dict[tuple[int, int, int, int], bytes] = field(default_factory=dict)
    aborts: list[tuple[int, bytes]] = field(default_factory=list)
    signatures: tuple[Signature, ...] = ()

    @property
    def session_id(self) -> str:
        return self.context.session_id().hex()

    @property
    def node_ids(self) -> list[str]:
        return [each.node_id for each in self.context.participants]

    @property
    def rounds(self) -> int:
        return (
            ROUNDS if isinstance(self.context, SessionContext) else len(SCHEMES[self.context.protocol].rounds)
        )

    @property
    def adoptable(self) -> bool:
        """Whether every participant may have activated (R26), in which case late messages still count."""
        if not isinstance(self.context, SessionContext):
            return False
        answers = [data for slot, data in self.slots.items() if slot[:2] == (ROUND_MESSAGE, ROUND_PREPARED)]
        envelopes = map(Envelope.parse, answers)
        prepared = [parse_prepared(self.context, each.sender, each.body) for each in envelopes]
        return sum(isinstance(each, Prepared) for each in prepared) == self.context.size

    @property
    def dealing(self) -> SessionContext:
        """The context of a ceremony that makes shares."""
        assert isinstance(self.context, SessionContext)
        return self.context

    def index_of(self, node_id: str) -> int:
        return next(each.index for each in self.context.participants if each.node_id == node_id)

    def spoke(self, index: int, round: int) -> bool:
        return (ROUND_MESSAGE, round, index, 0) in self.slots

    def round_for(self, index: int, round: int) -> list[bytes] | None:
        """Return the round's envelopes for participant `index`, or None if the round is incomplete."""
        found = [
            self.slots[slot]
            for slot in sorted(self.slots)
            if slot[1] == round and slot[2] != index and slot[3] in (0, index)
        ]
        return found if len(found) == len(self.context.participants) - 1 else None

    @property
    def is_complete(self) -> bool:
        return len(self.transcript()[self.rounds - 1]) == len(self.context.participants)

    def transcript(self) -> dict[int, dict[int, bytes]]:
        """Return the broadcast bodies so far, by round and sender."""
        bodies: dict[int, dict[int, bytes]] = {number: {} for number in range(self.rounds)}
        for (_, number, sender, recipient), data in self.slots.items():
            if recipient == 0:
                bodies[number][sender] = Envelope.parse(data).body
        return bodies

    def said(self) -> Abort:
        """Return the first ABORT of the ceremony."""
        return Abort.parse(Envelope.parse(self.aborts[0][1]).body)


@dataclass
class Request:
    """A request with the documents that the coordinator sends for it."""

    intent: Intent
    manifest: Manifest
    policy: VaultPolicy
    source_manifest: Manifest | None = None
    new_policy: VaultPolicy | None = None
    decisions: dict[str, NodeApproval] = field(default_factory=dict)
    passkeys: dict[str, PasskeyApproval] = field(default_factory=dict)
    refusals: dict[str, tuple[str, str]] = field(default_factory=dict)
    state: str = OPEN
    ceremonies: list[Ceremony] = field(default_factory=list)
    signed_request: str = ""

    @property
    def digest(self) -> str:
        return self.intent.digest().hex()

    @property
    def ceremony(self) -> Ceremony:
        return self.ceremonies[-1]

    @property
    def voters(self) -> tuple[str, ...]:
        return all_voters(required_votes(self.intent, self.manifest, self.policy))

    @property
    def approved(self) -> list[str]:
        by_node, by_passkey = (
            {each.node_id for each in kind.values() if each.decision == APPROVE}
            for kind in (self.decisions, self.passkeys)
        )
        return sorted(complete_voters(holder_cards(self.manifest, self.source_manifest), by_node, by_passkey))

    @property
    def won(self) -> bool:
        return all(
            vote.is_won(self.approved) for vote in required_votes(self.intent, self.manifest, self.policy)
        )

    def signing_key(self, node_id: str) -> bytes:
        rosters = (self.manifest, self.source_manifest or self.manifest)
        roster = next(each for each in rosters if node_id in each.node_ids)
        return roster.card_of(node_id).signing_key

    def texts(self) -> dict[str, str]:
        return {
            "intent": self.intent.encode().decode(),
            "manifest": self.manifest.encode().decode(),
            "source_manifest": self.source_manifest.encode().decode() if self.source_manifest else "",
            "policy": self.policy.encode().decode(),
            "new_policy": self.new_policy.encode().decode() if self.new_policy else "",
        }

    def shown_decisions(self) -> list[Any]:
        by_node = [each.to_json() for each in self.decisions.values()]
        return [*by_node, *(each.to_json() for each in self.passkeys.values())]


@dataclass
class Group:
    """The share set that a group currently uses."""

    manifest: Manifest
    certificate: Certificate
    members: set[str]


Tamper = Callable[[str, dict[str, Any]], None]


class Mailbox:
    """The in-memory coordinator."""

    def __init__(self) -> None:
        self.account_passkeys: list[bytes] = []
        self.pairing = PairingRelay()
        self.vault_names: dict[str, str] = {}
        self.setup_reports: dict[str, SetupReport] = {}
        self.requests: list[Request] = []
        self.groups: dict[str, Group] = {}
        # The last set of a group before each change of its holders.
        self.former: list[Group] = []
        # All final certificates, oldest first, and the governance changes that later documents contain.
        self.certificates: list[bytes] = []
        self.decrees: list[dict[str, Any]] = []
        # The completed requests that nodes can fetch, by digest, and the latest governance entry among them.
        self.entries: dict[str, dict[str, Any]] = {}
        self.tip = b""
        self.statements: list[SignedSetStatement] = []
        self.evidence: list[dict[str, str]] = []
        self.introductions: list[SignedIntroduction] = []
        self.policy_statements: dict[str, SignedPolicyStatement] = {}
        self.saved: dict[str, tuple] = {}
        self.epochs: dict[str, dict[str, int]] = {}
        self.tamper: Tamper | None = None
        self.tamper_policies: Tamper | None = None
        self.calls: list[tuple[str, dict[str, Any]]] = []
        # A hook that changes a node's request before the mailbox sees it, to simulate a hostile node.
        self.forge: Tamper | None = None

    def copied(self) -> Mailbox:
        # Certificates never change, and their points belong to a C library that cannot copy them.
        kept = {id(group.certificate): group.certificate for group in (*self.former, *self.groups.values())}
        return copy.deepcopy(self, kept)

    def add(self, request: Request) -> Request:
        self.requests.append(request)
        return request

    def attempt(self, request: Request, number: int | None = None, without: tuple[str, ...] = ()) -> Ceremony:
        """Open the next attempt, or attempt `number`. The nodes in `without` do not deal (R21)."""
        attempt = number if number is not None else len(request.ceremonies) + 1
        willing = [node_id for node_id in request.approved if node_id not in without]
        dealers = choose_dealers(request.intent, willing)
        context: SessionContext | SigningContext
        if not request.intent.makes_shares:
            context = signing_context(
                request.intent, request.source_manifest or request.manifest, attempt, dealers
            )
        else:
            rosters = request.manifest, request.source_manifest
            context = session_context(request.intent, *rosters, attempt, dealers)
        request.ceremonies.append(Ceremony(context, dealers))
        return request.ceremony

    def sync(self, node_id: str, body: dict[str, Any]) -> NodeSyncResponse:
        """Handle one sync request, and return the response as a node parses it."""
        return NodeSyncResponse.from_json(
            parse_json(canonical_bytes(self.raw(node_id, body)), max_bytes=16 << 20)
        )

    def raw(self, node_id: str, body: dict[str, Any]) -> dict[str, Any]:
        """Handle one sync request, and return the response as JSON. The request is serialized and parsed
        first.
        """
        body = parse_json(canonical_bytes(body), max_bytes=16 << 20)
        if self.forge is not None:
            self.forge(node_id, body)
        self.calls.append((node_id, body))
        errors = self._store(node_id, body)
        answer = self._answer(node_id, body, errors)
        if self.tamper is not None:
            self.tamper(node_id, answer)
        return answer

    def _store(self, node_id: str, body: dict[str, Any]) -> list[dict[str, str]]:
        errors: list[dict[str, str]] = []
        for item in body["decisions"]:
            self._decide(NodeApproval.from_json(item))
        for item in body["refusals"]:
            self._refuse(node_id, item)
        for position, item in enumerate(body["messages"]):
            fault = self._message(b64decode(item))
            if fault:
                errors.append({"item": f"messages[{position}]", "code": fault, "message": ""})
        for item in body["statements"]:
            self._state(SignedSetStatement.from_json(item))
        self.evidence += body["evidence"]
        self.epochs[node_id] = body["epochs"]
        return errors

    def _decide(self, decision: NodeApproval) -> None:
        request = next(each for each in self.requests if each.digest == decision.digest.hex())
        assert decision.verify(request.signing_key(decision.node_id))
        if request.decisions.setdefault(decision.node_id, decision).decision == APPROVE:
            request.decisions[decision.node_id] = decision
        self._proceed(request, decision.decision)

    def _proceed(self, request: Request, decision: str) -> None:
        if decision in (REJECT, WITHDRAW):
            request.state = "Rejected"
        elif request.state == OPEN and request.won and not request.ceremonies:
            if request.intent.runs_ceremony:
                self.attempt(request)
            else:
                self._succeed(request)

    def vote(self, request: Request, vote: PasskeyApproval) -> None:
        """Accept a passkey vote, as the coordinator does."""
        request.passkeys[vote.node_id] = vote
        self._proceed(request, vote.decision)

    def _passkeys(self, node_id: str, body: dict[str, Any]) -> list[Any]:
        """Return the passkey votes of the node's own holder that the node does not know yet."""
        known = [each for each in self.requests if each.digest in body["known"] and node_id in each.passkeys]
        votes = [each.passkeys[node_id] for each in known]
        return [each.to_json() for each in votes if body["passkeys"].get(each.digest.hex()) != each.decision]

    def _refuse(self, node_id: str, item: dict[str, str]) -> None:
        for request in self.requests:
            if request.digest == item["digest"]:
                request.refusals[node_id] = (item["code"], item["message"])
                running = bool(request.ceremonies) and request.ceremony.state == OPEN
                if running and node_id in request.ceremony.node_ids:
                    request.ceremony.state, request.ceremony.reason = FAILED, item["code"]

    def _message(self, data: bytes) -> str:
        envelope = Envelope.parse(data)
        ceremony = self._ceremony(envelope.session_id.hex())
        late = ceremony.state == FAILED and envelope.round == ROUND_ACTIVATED and ceremony.adoptable
        if ceremony.state != OPEN and not late:
            return "ceremony_closed"
        if not envelope.verify(ceremony.context.verify_key(envelope.sender)):
            return "bad_signature"
        if envelope.type == ABORT:
            ceremony.aborts.append((envelope.sender, data))
            ceremony.state, ceremony.reason = FAILED, Abort.parse(envelope.body).code
            return ""
        if ceremony.slots.setdefault(envelope.slot, data) != data:
            ceremony.state, ceremony.reason = FAILED, f"equivocation of {envelope.sender}"
        elif ceremony.is_complete:
            self._conclude(ceremony)
        return ""

    def _conclude(self, ceremony: Ceremony) -> None:
        """End a ceremony whose messages have all arrived, and compute its result."""
        request = next(each for each in self.requests if ceremony in each.ceremonies)
        bodies = ceremony.transcript()
        certificate = None
        if isinstance(ceremony.context, SigningContext):
            statement = self.groups[
                (request.source_manifest or request.manifest).group_id
            ].certificate.statement
            ceremony.signatures = schemes.combine(ceremony.context, statement, bodies)
        else:
            source = request.intent.source
            start = dealing_source(
                request.intent, self._certificate(source.certificate_hash) if source else None
            )
            certificate = certificate_of(ceremony.context, bodies, start)
            if certificate is None:
                return
            ceremony.certificate = certificate.encode()
        ceremony.state = SUCCEEDED
        self._succeed(request, certificate)

    def _certificate(self, wanted: bytes) -> Certificate:
        return next(each for each in map(Certificate.parse, self.certificates) if each.hash() == wanted)

    def _succeed(self, request: Request, certificate: Certificate | None = None) -> None:
        request.state = SUCCEEDED
        intent, manifest = request.intent, request.manifest
        if certificate is not None:
            self.certificates.append(certificate.encode())
            group = self.groups.get(manifest.group_id)
            self.former += [group] if group and intent.type != REFRESH else []
            members = set(manifest.node_ids) | (group.members if group else set())
            self.groups[manifest.group_id] = Group(manifest, certificate, members)
        if intent.history is not None:
            self.entries[request.digest] = self.entry_of(request)
            if intent.extends_chain:
                self.decrees.append(self.entries[request.digest])
                self.tip = intent.digest()

    def entries_by_id(self) -> dict[str, HistoryDocuments]:
        parsed = (HistoryDocuments.from_json(each, "entry") for each in self.entries.values())
        return {each.entry_id: each for each in parsed}

    def entry_of(self, request: Request) -> dict[str, Any]:
        """Return a request as completed, with whatever approvals and proofs it has."""
        intent, final, proofs = request.intent, b"", ()
        for ceremony in request.ceremonies:
            if ceremony.certificate:
                final = ceremony.certificate
                if intent.source and intent.history:
                    bodies = ceremony.transcript()
                    proofs = collect_share_proofs(
                        ceremony.dealing, bodies[ROUND_PREPARED], bodies[ROUND_ACTIVATED]
                    )
            elif intent.type == ERASE:
                final = b"".join(each.signature for each in ceremony.signatures)
        named = self.certificates
        if intent.history is not None:
            named = [self._certificate(each.certificate_hash).encode() for each in list_named_sets(intent)]
        texts = {**request.texts(), "decisions": tuple(request.shown_decisions())}
        return HistoryDocuments(**texts, certificate=final, named=tuple(named), proofs=proofs).to_json()

    def _state(self, statement: SignedSetStatement) -> None:
        ceremony = self._ceremony(statement.session_id.hex())
        key = next(
            each.verify_key for each in ceremony.context.participants if each.node_id == statement.node_id
        )
        assert statement.verify(key)
        self.statements.append(statement)

    def _ceremony(self, session_id: str) -> Ceremony:
        return next(
            ceremony
            for request in self.requests
            for ceremony in request.ceremonies
            if ceremony.session_id == session_id
        )

    def documents(self, request: Request) -> dict[str, Any]:
        """Return all documents that a node needs to check a request."""
        proofs = [b64encode(each).decode() for each in self.certificates]
        return {
            **request.texts(),
            "decisions": request.shown_decisions(),
            "certificates": proofs,
            "decrees": list(self.decrees),
            **({"signed_request": request.signed_request} if request.signed_request else {}),
        }

    def shown(self, request: Request) -> RequestDocuments:
        """Return the request's documents as a node parses them."""
        return RequestDocuments.from_json(self.documents(request), "documents")

    def introduce(
        self, words: Sequence[SignedIntroduction], digests: Sequence[str]
    ) -> tuple[SignedIntroduction, ...]:
        """Store a node's introductions, and return all introductions for these requests."""
        self.introductions += [each for each in words if each not in self.introductions]
        return tuple(each for each in self.introductions if each.digest.hex() in digests)

    def policies(self, statement: SignedPolicyStatement, *saved) -> PolicySyncResponse:
        """Store a node's policy statement and return the policy update. `World.announce` triggers this
        request.
        """
        self.policy_statements[statement.node_id], self.saved[statement.node_id] = statement, saved
        groups = [each for each in (*self.former, *self.groups.values()) if each.manifest.role != "recovery"]
        news = {
            "certificates": [b64encode(each).decode() for each in self.certificates],
            "decrees": list(self.decrees),
            "groups": [
                {
                    "manifest": each.manifest.encode().decode(),
                    "certificate_hash": each.certificate.hash().hex(),
                }
                for each in groups
            ],
            "statements": [each.to_json() for each in self.policy_statements.values()],
        }
        news |= {"history": list(self.entries_by_id())} if self.entries else {}
        if shown := [each.to_json() for of_node in self.saved.values() for each in of_node]:
            news["saved"] = shown
        if self.tamper_policies is not None:
            self.tamper_policies(statement.node_id, news)
        return PolicySyncResponse.from_json(news)

    def _answer(self, node_id: str, body: dict[str, Any], errors: list[dict[str, str]]) -> dict[str, Any]:
        answer: dict[str, Any] = {
            "requests": [],
            "closed": [],
            "starts": [],
            "messages": [],
            "aborts": [],
            "ended": [],
            # A node that is in a ceremony gets that ceremony's messages first.
            "certificates": [] if body["sessions"] else self._missed(node_id, body["epochs"]),
            "passkeys": self._passkeys(node_id, body),
            "errors": errors,
            "audit": None,
            "server_time": 0,
        }
        for request in self.requests:
            if node_id not in request.voters and not self._is_told(node_id, request):
                continue
            if request.state == OPEN and not request.ceremonies and request.digest not in body["known"]:
                answer["requests"].append({"documents": self.documents(request)})
            if request.state != OPEN and request.digest in body["known"]:
                state = _REQUEST_STATES.get(request.state, request.state)
                answer["closed"].append({"digest": request.digest, "state": state})
            for ceremony in request.ceremonies:
                if node_id in ceremony.node_ids:
                    self._serve(node_id, request, ceremony, body["sessions"], answer)
        return answer

    def _is_told(self, node_id: str, request: Request) -> bool:
        """Return whether the node holds a set that the request retires, and must therefore see it (R17)."""
        retired = [self.groups[each.group_id] for each in request.intent.retires]
        return any(node_id in group.manifest.node_ids for group in retired)

    def _missed(self, node_id: str, epochs: dict[str, int]) -> list[str]:
        """Return all certificates, oldest first, if the node is behind in a group of which it is or was a
        member.
        """
        behind = {
            group.certificate.hash()
            for group_id, group in self.groups.items()
            if node_id in group.members and epochs.get(group_id, 0) < group.manifest.epoch
        }
        if not behind:
            return []
        return [b64encode(each).decode() for each in self.certificates]

    def _serve(
        self,
        node_id: str,
        request: Request,
        ceremony: Ceremony,
        sessions: dict[str, int],
        answer: dict[str, Any],
    ) -> None:
        session_id = ceremony.session_id
        if session_id not in sessions:
            if ceremony.state == OPEN:
                start = {
                    "session_id": session_id,
                    "attempt": ceremony.context.attempt,
                    "dealers": list(ceremony.dealers),
                    "documents": self.documents(request),
                }
                answer["starts"].append(start)
            return
        index = ceremony.index_of(node_id)
        for sender, envelope in ceremony.aborts:
            if sender != index:
                answer["aborts"].append({"session_id": session_id, "envelope": b64encode(envelope).decode()})
        envelopes = ceremony.round_for(index, sessions[session_id])
        open_or_late = ceremony.state != FAILED or ceremony.adoptable
        if envelopes is not None and open_or_late and sessions[session_id] < ceremony.rounds:
            encoded = [b64encode(each).decode() for each in envelopes]
            answer["messages"].append(
                {"session_id": session_id, "round": sessions[session_id], "envelopes": encoded}
            )
        elif ceremony.state == SUCCEEDED or (ceremony.state == FAILED and not ceremony.adoptable):
            answer["ended"].append(
                {
                    "session_id": session_id,
                    "state": ceremony.state,
                    "reason": ceremony.reason,
                    "certificate": b64encode(ceremony.certificate).decode() if ceremony.certificate else None,
                }
            )


class MailboxTransport:
    """A node's transport to the in-memory coordinator."""

    def __init__(self, mailbox: Mailbox, node_id: str) -> None:
        self._mailbox = mailbox
        self._node_id = node_id
        self.sent_not_frozen, self.waiting_not_frozen = [], []
        self.reported = set()

    def sync(self, body: dict[str, Any], wait_ms: int) -> NodeSyncResponse:
        assert 0 <= wait_ms <= 25_000
        return self._mailbox.sync(self._node_id, body)

    def raw(self, body: dict[str, Any]) -> dict[str, Any]:
        return self._mailbox.raw(self._node_id, body)

    def introduce(
        self, words: Sequence[SignedIntroduction], digests: Sequence[str]
    ) -> tuple[SignedIntroduction, ...]:
        return self._mailbox.introduce(words, digests)

    def policies(self, statement: SignedPolicyStatement, *saved, history_page=0) -> PolicySyncResponse:
        return self._mailbox.policies(statement, *saved)

    def fetch_entries(self, vault_id, digests):
        entries = self._mailbox.entries_by_id()
        return [entries[each] for each in digests if each in entries]

    def fetch_vault_origin(self, vault_id):
        keys = (x for x in self._mailbox.requests if x.intent.source is None and x.state == SUCCEEDED)
        first = next((each for each in keys if each.intent.vault_id == vault_id and each.ceremonies), None)
        if not (origin := self._mailbox.pairing.origin or (first and origin_of(first))):
            raise TransportError("not_found", "the vault has no key")
        return origin

    def account_passkeys(self):
        return self._mailbox.account_passkeys

    def vault_names(self):
        return self._mailbox.vault_names

    def pairing_proposals(self):
        return [each for node_id, each in self._mailbox.pairing.shown.items() if node_id == self._node_id]

    def pair(self, proposal_hash, message):
        return self._mailbox.pairing.exchange(self._node_id, message)

    def history(self, digests, requests):
        return ()

    def report_signed(self, body):
        """Ask for every request, and check that a node hands back only the texts of those that it listed."""
        texts = {each.intent.digest().hex(): each.texts() for each in self._mailbox.requests}
        if "request" in body:
            [digest] = body["digests"]
            assert digest in self.reported
            assert body["request"].items() <= (texts[digest] | {"note": ""}).items()
        else:
            self.reported.update(body["digests"])
        return tuple(texts)

    def not_frozen(self, messages):
        """Keep the messages, and deliver only those that `relay_not_frozen` has chosen."""
        self.sent_not_frozen += messages
        received, self.waiting_not_frozen = self.waiting_not_frozen, []
        return received

    def report_setup(self, report: SetupReport) -> None:
        self._mailbox.setup_reports[self._node_id] = report
