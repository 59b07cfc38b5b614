"""A coordinator and simulated holders with real identities and real protocol state machines, without HTTP."""

import secrets
from collections.abc import Callable, Iterable
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any
from unittest.mock import patch

from django.db import connection
from nacl.public import PrivateKey
from nacl.signing import SigningKey

from mpc import schemes
from mpc.certificate import Certificate
from mpc.dealing import Dealing
from mpc.dealing_messages import ROUND_PREPARED
from mpc.keyshare import KeyShare
from mpc.pairs import Pairs, PendingPairs
from mpc.signing import EXPORT
from product import VERSION
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.earlier_release import unsealed_nodes
from tss import services
from tss.builders import RequestParams
from tss.ceremonies import driver, mailbox, share_statements
from tss.ceremonies.certificates import needs_share_proofs
from tss.documents import (
    get_ceremony_context,
    get_dealing_context,
    get_signing_context,
    load_dealing_source,
    parse_intent,
)
from tss.job_queue import JobKind
from tss.models import Ceremony, Message, State, TssRequest
from tss.nodes import cards
from tss.representation import milliseconds
from tss.voting import node_decisions, passkey_votes
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import ApiKey, Group, Member, Node, Organisation, Vault
from vaults.policies import current_policy
from vaults.services import HolderChoice
from wire.ceremonies.abort import Abort
from wire.ceremonies.envelope import ABORT, ROUND_MESSAGE, Envelope
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.history import proofs as share_proofs
from wire.holders.holder_card import HolderCard, node_id
from wire.votes.approval import NodeApproval
from wire.votes.passkey_approval import PasskeyApproval

SYSTEM = Actor.system("test")


@contextmanager
def earlier_release(is_needed=True):
    """Let the coordinator and the nodes make requests without `history`, as 0.7.0 could."""
    with ExitStack() as stack:
        for each in (
            unsealed_nodes(),
            patch("tss.builders.admission.check_not_sealed"),
            patch("tss.builders.intents.build_history_link", return_value=None),
            patch("tss.requests.preconditions._find_history_problem", return_value=""),
        ) * is_needed:
            stack.enter_context(each)
        yield


def building_past(vault_id, fields):
    """Return `earlier_release` if the request with these fields is a change of an unproved vault."""
    is_change = fields.get("type", "KeyGen") not in ("KeyGen", "Import", "Sign") and not fields.get(
        "prove_history"
    )
    return earlier_release(is_change and Vault.objects.filter(pk=vault_id, history_tip="").exists())


def skip_backup_default(vault):
    """Let a new vault keep a first policy without `erase_after_backup`, as earlier releases could."""
    vault.policy = replace(current_policy(vault), erase_after_backup=False).encode().decode()
    vault.save(update_fields=["policy"])


def submit_decision(*, node, value):
    """Submit one signed decision, and raise the error if it is refused."""
    for refusal in node_decisions.accept_decisions([(node, value)]).values():
        raise refusal


def submit_envelope(*, node, data):
    """Submit one envelope, and raise the error if it is refused."""
    for refusal in mailbox.accept_messages([(node, data)]).values():
        raise refusal


@dataclass
class SimulatedSigner:
    """A simulated node: its identity, its shares and the state machine of its current ceremony.

    `index` is the index that it claims in messages; 0 means its real index. `passkey`, `label`, `method` and
    `version` go on its card. `brought` holds the private keys that it imports.
    """

    name: str
    signing: SigningKey = field(default_factory=SigningKey.generate, repr=False)
    encryption: PrivateKey = field(default_factory=PrivateKey.generate, repr=False)
    index: int = 0
    passkey: Authenticator | None = None
    label: str = ""
    method: str = "node"
    version: int = 1
    machine: Any = field(default=None, repr=False)
    certificate: Certificate | None = None
    pending: KeyShare | None = field(default=None, repr=False)
    pairs: PendingPairs | None = field(default=None, repr=False)
    # Both are keyed by the hash of the share set's certificate.
    shares: dict[bytes, KeyShare] = field(default_factory=dict, repr=False)
    pairs_of: dict[bytes, Pairs] = field(default_factory=dict, repr=False)
    brought: tuple[bytes, ...] = field(default=(), repr=False)

    def sign(self, message: bytes) -> bytes:
        return self.signing.sign(message).signature

    @property
    def card(self) -> HolderCard:
        unsigned = HolderCard(
            signing_key=bytes(self.signing.verify_key),
            encryption_key=bytes(self.encryption.public_key),
            kind="api",
            version=self.version,
            method=self.method,
            signature=bytes(64),
            credentials=(self.passkey.credential(self.label),) if self.passkey else (),
        )
        return replace(unsigned, signature=self.sign(unsigned.signed_bytes()))

    @property
    def node_id(self) -> str:
        return node_id(bytes(self.signing.verify_key), bytes(self.encryption.public_key))

    @property
    def row(self) -> Node:
        return Node.objects.get(pk=self.node_id)

    def enrol(self, organisation: Organisation, owner: Member | None = None) -> None:
        code = vaults.create_enrolment_code(
            actor=SYSTEM, organisation=organisation, name=self.name, owner=owner
        )
        vaults.enrol_node(code=code, holder_card=self.card.to_json(), software=VERSION)

    def decision(self, request: TssRequest, decision: str = "approve", **changes: Any) -> dict[str, Any]:
        """Return a signed decision. `changes` replace fields before signing."""
        fields: dict[str, Any] = {
            "digest": bytes.fromhex(request.digest),
            "decision": decision,
            "node_id": self.node_id,
            "time": milliseconds(request.created_at) + 1,
            "reason": "",
            "proof": self._prove_vote(request) if decision == "approve" else b"",
            "target_proof": self._prove_target(request) if decision == "approve" else b"",
        } | changes
        return NodeApproval(**fields).signed_by(self.sign).to_json()

    def _prove_target(self, request: TssRequest) -> bytes:
        intent = parse_intent(request.intent)
        share = self.shares.get(intent.target.certificate_hash)
        is_needed = share and intent.history and intent.type == "RoleChange"
        return share_proofs.prove_vote(share, intent.digest()) if is_needed else b""

    def _prove_vote(self, request: TssRequest) -> bytes:
        intent = parse_intent(request.intent)
        if not share_proofs.needs_vote_proof(intent, self.node_id):
            return b""
        return share_proofs.prove_vote(self.shares[intent.source.certificate_hash], intent.digest())

    def decide(self, request: TssRequest, decision: str = "approve", **changes: Any) -> None:
        submit_decision(node=self.row, value=self.decision(request, decision, **changes))

    def new_card(self, method: str, passkey: Authenticator | None, label: str = "") -> None:
        """Change the card and publish it to the coordinator."""
        self.method, self.passkey, self.label, self.version = method, passkey, label, self.version + 1
        cards.accept_new_card(node=self.row, value=self.card.to_json())

    def passkey_vote(
        self, request: TssRequest, decision: str = "approve", by: Authenticator | None = None, **changes: Any
    ) -> PasskeyApproval:
        """Return a vote signed by its passkey, or by `by`. `changes` replace fields before signing."""
        device = by or self.passkey
        assert device is not None
        fields: dict[str, Any] = {
            "digest": bytes.fromhex(request.digest),
            "decision": decision,
            "node_id": self.node_id,
            "time": milliseconds(request.created_at) + 1,
        } | changes
        return device.vote(**fields)

    def submit_vote(self, value: dict[str, Any]) -> None:
        """Submit a passkey vote for this holder."""
        passkey_votes.accept_passkey_vote(
            actor=SYSTEM, node=self.row, value=value, on_counted=lambda counter: None
        )

    def touch(self, request: TssRequest, decision: str = "approve", **changes: Any) -> None:
        """Vote with the passkey."""
        self.submit_vote(self.passkey_vote(request, decision, **changes).to_json())

    def place(self, ceremony: Ceremony) -> int:
        """Return its index in the ceremony, or the index that it claims if `index` is set."""
        for participant in get_ceremony_context(ceremony).participants:
            if participant.node_id == self.node_id:
                return self.index or participant.index
        return self.index

    def envelope(self, ceremony: Ceremony, round: int, body: bytes, **changes: Any) -> bytes:
        """Return a signed envelope from this participant. `changes` replace fields before signing."""
        fields: dict[str, Any] = {
            "type": ROUND_MESSAGE,
            "session_id": bytes.fromhex(ceremony.session_id),
            "protocol": ceremony.protocol,
            "round": round,
            "sender": self.place(ceremony),
            "recipient": 0,
            "body": body,
        } | changes
        return Envelope.seal(self.sign, **fields).encode()

    def send(self, ceremony: Ceremony, round: int, body: bytes, **changes: Any) -> None:
        submit_envelope(node=self.row, data=self.envelope(ceremony, round, body, **changes))

    def abort(self, ceremony: Ceremony, round: int, **reason: Any) -> None:
        """Send an abort message. `reason` holds the fields of the `Abort`."""
        self.send(ceremony, round, Abort(**reason).encode(), type=ABORT)

    def begin(self, ceremony: Ceremony) -> None:
        """Start the protocol and send round 0."""
        context, place = get_dealing_context(ceremony), self.place(ceremony)
        deals = any(dealer.index == place for dealer in context.dealers)
        self.certificate = self.pending = self.pairs = None
        self.machine, step = Dealing.start(
            context,
            place,
            self.sign,
            source=load_dealing_source(ceremony),
            share=self.shares.get(context.previous_certificate_hash) if deals else None,
            imported=self.brought if deals and not context.has_source else (),
        )
        if deals and needs_share_proofs(ceremony):
            share = self.shares[context.previous_certificate_hash]
            self.machine.prove = partial(share_proofs.prove_dealing, share)
        self._carry_out(ceremony, step)

    def begin_signing(self, ceremony: Ceremony) -> None:
        """Start to sign and send round 0."""
        context = get_signing_context(ceremony)
        share = self.shares[context.certificate_hash]
        pairs = self.pairs_of.get(context.certificate_hash)
        self.machine, step = schemes.start(context, share.index, share, self.sign, pairs=pairs)
        self._send_all(ceremony, step)

    def answer_signing(self, ceremony: Ceremony) -> None:
        """Process the others' signing messages of the current round, and send the next message."""
        self._send_all(ceremony, self.machine.receive(self._heard(ceremony)))

    def receive(self, ceremony: Ceremony) -> None:
        """Process the others' messages of the current round, and send the next messages."""
        if self.machine.round == ROUND_PREPARED:
            proves = self.pending is not None and needs_share_proofs(ceremony)
            self.machine.prove = partial(share_proofs.prove_holding, self.pending) if proves else None
        self._carry_out(ceremony, self.machine.receive(self._heard(ceremony)))

    def _heard(self, ceremony: Ceremony) -> dict[int, bytes]:
        rows = Message.objects.filter(
            ceremony=ceremony,
            type=ROUND_MESSAGE,
            round=self.machine.round,
            recipient__in=(0, self.place(ceremony)),
        )
        envelopes = [Envelope.parse(bytes(row.envelope)) for row in rows]
        return {each.sender: each.body for each in envelopes if each.sender != self.place(ceremony)}

    def statement(self, ceremony: Ceremony, state: str, **changes: Any) -> dict[str, Any]:
        """Return a signed statement about the ceremony's set. `changes` replace fields before signing."""
        fields: dict[str, Any] = {
            "state": state,
            "vault_id": str(ceremony.vault_id),
            "group_id": str(ceremony.request.target_group_id),
            "epoch": get_dealing_context(ceremony).epoch,
            "session_id": bytes.fromhex(ceremony.session_id),
            "node_id": self.node_id,
            "time": milliseconds(ceremony.started_at),
        } | changes
        return SignedSetStatement(**fields).signed_by(self.sign).to_json()

    def state(self, ceremony: Ceremony, state: str, **changes: Any) -> None:
        share_statements.accept_share_statement(
            node=self.row, value=self.statement(ceremony, state, **changes)
        )

    def _carry_out(self, ceremony: Ceremony, step: Any) -> None:
        self.pending, self.pairs = step.pending or self.pending, step.pairs or self.pairs
        self.certificate = step.certificate
        if self.certificate is not None and self.pending is not None:
            self.shares[self.certificate.hash()] = self.pending
            if self.pairs is not None:
                self.pairs_of[self.certificate.hash()] = self.pairs.finish()
        self._send_all(ceremony, step)

    def _send_all(self, ceremony: Ceremony, step: Any) -> None:
        for message in step.outgoing:
            self.send(ceremony, message.round, message.body, recipient=message.to)


@dataclass
class SimulatedCoordinator:
    """The coordinator's data for one organisation: a vault, simulated signers and their Main group."""

    organisation: Organisation
    actor: Actor
    vault: Vault
    signers: list[SimulatedSigner]
    group: Group
    others: list[SimulatedSigner] = field(default_factory=list)

    @classmethod
    def make(cls, participants: int = 3, threshold: int = 2) -> SimulatedCoordinator:
        organisation = vaults.create_organisation(actor=SYSTEM, name="Acme")
        key = ApiKey.objects.create(
            scopes=["mpc_key_group.create"],
            organisation=organisation,
            name="robot",
            curve="ED25519",
            public_key=secrets.token_hex(32),
        )
        actor = Actor.of_api_key(key)
        vault = vaults.create_vault(
            actor=actor, organisation=organisation, name="Treasury", type="Org-Controlled"
        )
        skip_backup_default(vault)
        names = [f"Holder {chr(ord('A') + position)}" for position in range(participants)]
        signers = [SimulatedSigner(name) for name in names]
        for signer in signers:
            signer.enrol(organisation)
        coordinator = cls(organisation, actor, vault, signers, None)  # type: ignore[arg-type]
        coordinator.group = coordinator.new_group(threshold)
        return coordinator

    @classmethod
    def with_key(cls, participants: int = 3, threshold: int = 2, proved: bool = True) -> SimulatedCoordinator:
        """Return a coordinator whose Main group has generated its key, by default with a proved history."""
        coordinator = cls.make(participants, threshold)
        with earlier_release(not proved):
            coordinator.succeeded()
        coordinator.group.refresh_from_db()
        return coordinator

    def join(self, *names: str) -> list[SimulatedSigner]:
        """Enrol more nodes, which are not in any group yet."""
        signers = [SimulatedSigner(name) for name in names]
        for signer in signers:
            signer.enrol(self.organisation)
        self.others += signers
        return signers

    def new_group(
        self,
        threshold: int = 2,
        type: str = "MainGroup",
        vault: Vault | None = None,
        signers: Iterable[SimulatedSigner] = (),
    ) -> Group:
        """Create a group of `signers`, by default of the original signers."""
        members = list(signers) or self.signers
        return vaults.create_group(
            actor=self.actor,
            vault=vault or self.vault,
            type=type,
            participants=len(members),
            threshold=threshold,
            holders=[HolderChoice(tss_node_id=signer.node_id) for signer in members],
        )

    def request(self, group: Group | None = None, **changes: Any) -> TssRequest:
        """Create a KeyGen for the group, or another request if `changes` override fields of
        `RequestParams`.
        """
        target = group or self.group
        fields: dict[str, Any] = {
            "actor": self.actor,
            "vault": Vault.objects.get(pk=target.vault_id),
            "type": "KeyGen",
            "target_group_id": str(target.id),
        } | changes
        return services.create_request(RequestParams(**fields))

    def signer(self, node_id: str) -> SimulatedSigner:
        return next(each for each in (*self.signers, *self.others) if each.node_id == node_id)

    def voters(self, request: TssRequest) -> list[SimulatedSigner]:
        """Return the signers who have a vote, with those who are only source holders first."""
        rows = request.voters.exclude(source=False, target=False).order_by("target", "pk")
        return [self.signer(row.node_id) for row in rows]

    def approve(self, request: TssRequest) -> TssRequest:
        """Let the voters approve in turn until the request has enough approvals."""
        for signer in self.voters(request):
            if reload_request(request).state == State.AWAITING_APPROVAL:
                signer.decide(request)
                if signer.method != "node":
                    signer.touch(request)
        return reload_request(request)

    def approved(self, group: Group | None = None, **changes: Any) -> TssRequest:
        return self.approve(self.request(group, **changes))

    def started(self, group: Group | None = None, **changes: Any) -> Ceremony:
        """Create, approve and start a request, and return its ceremony."""
        return self.start(self.approved(group, **changes))

    def start_job(self, request: TssRequest) -> None:
        """Run the start job of an approved request now. A Sign usually starts with its last approval."""
        if request.type == "Sign" and reload_request(request).state != State.APPROVED:
            return
        TssRequest.objects.filter(pk=request.pk).update(look_at=None)
        run_job(JobKind.START_CEREMONY, request.id)

    def start(self, request: TssRequest) -> Ceremony:
        """Run the start job of an approved request, and return the ceremony of its latest attempt."""
        self.start_job(request)
        ceremonies = Ceremony.objects.select_related("request__target_group").filter(request=request)
        return ceremonies.latest("attempt")

    def participants(self, ceremony: Ceremony) -> list[SimulatedSigner]:
        return [self.signer(each.node_id) for each in get_ceremony_context(ceremony).participants]

    def run(self, ceremony: Ceremony) -> None:
        """Run the whole protocol honestly; every participant then holds the certificate."""
        self.play(ceremony, rounds=4)
        assert all(signer.certificate is not None for signer in self.participants(ceremony))

    def play(self, ceremony: Ceremony, *, rounds: int) -> None:
        """Run `rounds` complete rounds. Afterwards everybody has sent the next round's message, if there is
        one.
        """
        participants = self.participants(ceremony)
        for signer in participants:
            signer.begin(ceremony)
        for _ in range(rounds):
            for signer in participants:
                signer.receive(ceremony)

    def sign(self, ceremony: Ceremony) -> TssRequest:
        """Run a signing ceremony honestly to its end."""
        signers = self.participants(ceremony)
        for signer in signers:
            signer.begin_signing(ceremony)
        for _ in range(ceremony.rounds - 1):
            for signer in signers:
                signer.answer_signing(ceremony)
        if ceremony.protocol == EXPORT:  # A worker completes it in a proved vault.
            drive_ceremony(ceremony)
        return reload_request(ceremony.request)

    def finish(self, ceremony: Ceremony) -> TssRequest:
        """Run the ceremony, let the driver complete it, and return the request."""
        self.run(ceremony)
        drive_ceremony(ceremony)
        return reload_request(ceremony.request)

    def succeeded(self, group: Group | None = None, **changes: Any) -> TssRequest:
        """Create a request, run it until it succeeds, and return it."""
        with building_past((group or self.group).vault_id, changes):
            request = self.finish(self.started(group, **changes))
        assert request.state == State.SUCCEEDED, request.state_reason
        return request


def reload_request(request: TssRequest) -> TssRequest:
    return TssRequest.objects.select_related("target_group").get(pk=request.pk)


def closing_connection(act: Callable[[], object]) -> Callable[[], None]:
    """Wrap `act` for another thread, so that the thread closes its database connection afterwards."""

    def run() -> None:
        try:
            act()
        finally:
            connection.close()

    return run


def run_job(kind: JobKind, reference: str) -> bool:
    """Run a job as a worker does when it is notified."""
    return driver.run_due_step(kind, reference)


def drive_ceremony(ceremony: Ceremony) -> bool:
    """Run the ceremony's driver job now."""
    Ceremony.objects.filter(pk=ceremony.pk).update(look_at=ceremony.started_at)
    return run_job(JobKind.DRIVE_CEREMONY, ceremony.session_id)
