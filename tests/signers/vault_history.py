"""The history of one vault, with real nodes and certificates, for calling a node's checks directly.

There is no coordinator and no ceremony runner. Ceremonies run in memory, and every participant records the
outcome as the runner would.
"""

import copy
import secrets
import shutil
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from mpc.certificate import Certificate
from mpc.dealing import Dealing
from mpc.keyshare import KeyShare
from signers import key_import_export
from signers.checks.checked_request import CheckedRequest
from signers.checks.history.proved_history import MISSING_ENTRIES
from signers.checks.request_checks import RequestChecks
from signers.checks.rules.local_policy import LocalPolicy, parse_policy
from signers.coordinator.responses import HistoryDocuments, RequestDocuments, StartOrder
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.engine.opening import open_database
from signers.store.identity import NodeIdentity
from signers.store.store import NodeStore
from signers.store.tables.pins import Pin
from signers.store.tables.requests import ASK, OPERATOR, RequestRecord
from signers.store.tables.shares import FINAL, ShareRecord, share_associated_data
from signers.workflow.node import SignerNode
from signers.workflow.shares.share_lifecycle import record_certified_set
from tests.signers.builders import first_link, next_request_date, now_ms
from tests.signers.empty_store import create_node_store
from tests.signers.group_ids import fixed_group_id, fixed_identity, with_derived_id
from wire.ceremonies.ceremony_context import protocol_for, session_context
from wire.history import proofs
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest, derive_group_id
from wire.intents.intent import (
    CURVES,
    ERASE,
    EXPORT,
    IMPORT,
    KEY_GEN,
    KEY_GEN_FROM_KEY_GROUP,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    REQUEST_TYPES,
    RESHARE,
    ROLE_CHANGE,
    SIGN,
    ExpectedKey,
    GroupReference,
    HistoryLink,
    Intent,
    IntentRequester,
    NodeReplacement,
    RetiredSets,
)
from wire.intents.key_import_export import Importer
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.required_approvals import all_voters, required_votes
from wire.policy.vault_policy import CREATORS, VaultPolicy
from wire.trust_anchor import TrustAnchor
from wire.votes.approval import APPROVE, NodeApproval

ORGANISATION, VAULT = "org-1", "7e57ab1e-0000-4000-8000-000000000001"
MAIN = "main-1"
SIGNING, SPARE = fixed_group_id(VAULT, "de", "signing"), fixed_group_id(VAULT, "fgh", "recovery")
DAY = 24 * 3600 * 1000
RULES = parse_policy(
    {"version": 7, "rule": [{"types": list(REQUEST_TYPES), "vaults": ["*"], "action": "ask"}]},
    "https://example.com",
)
POLICY = VaultPolicy(
    vault_id=VAULT,
    creators=dict.fromkeys(REQUEST_TYPES, CREATORS),
    request_lifetime=DAY,
    required_approvals=2,
    erase_grace=DAY,
    shared_nodes=True,
    export_approvals=2,
)


@dataclass
class Member:
    """A node with its unlocked store and its checks. The store opens at its first use."""

    folder: Path
    data_key: DataKey
    identity: NodeIdentity
    card: HolderCard

    @cached_property
    def store(self) -> NodeStore:
        return NodeStore(open_database(self.folder))

    @cached_property
    def checks(self) -> RequestChecks:
        return RequestChecks(self.store, self.data_key)

    @property
    def node_id(self) -> str:
        return self.identity.node_id

    def keep(self, share: KeyShare, held: HeldSet) -> None:
        """Store a final share, without which a node cannot vote on a change of a proved vault."""
        record = ShareRecord.for_ceremony(share.statement.context, VAULT, held.manifest.group_id, FINAL)
        sealed = self.data_key.seal(share_associated_data(record, self.node_id), share.encode())
        self.store.shares.add(replace(record, sealed=sealed))
        self.store.shares.set_final(record.session_id, held.certificate.encode())

    def copied(self, folder: Path) -> Member:
        """Return the same node with the copy of its store that is in `folder`."""
        return replace(self, folder=folder)

    def close(self) -> None:
        if "store" in vars(self):
            self.store.close()


@dataclass(frozen=True)
class HeldSet:
    """The share set that a group currently uses."""

    manifest: Manifest
    certificate: Certificate
    shares: dict[str, KeyShare] = field(repr=False)

    def reference(self) -> GroupReference:
        context = self.certificate.statement.context
        manifest = self.manifest
        return GroupReference(
            manifest.group_id,
            manifest.role,
            manifest.hash(),
            context.threshold,
            context.receivers,
            context.epoch,
            self.certificate.hash(),
        )

    def retired(self) -> RetiredSets:
        return RetiredSets(self.manifest.group_id, self.manifest.epoch, self.certificate.hash())


@dataclass(frozen=True)
class Proposal:
    """A request with its manifests, policies and decisions."""

    intent: Intent
    manifest: Manifest
    source_manifest: Manifest | None
    policy: VaultPolicy
    new_policy: VaultPolicy | None = None
    decisions: tuple[NodeApproval, ...] = ()

    def but(self, **changes: Any) -> Proposal:
        """Return a copy with changed intent fields."""
        return replace(self, intent=replace(self.intent, **changes))

    def with_manifest(self, manifest: Manifest) -> Proposal:
        """Return a copy with another target manifest and a matching intent."""
        target = replace(
            self.intent.target,
            group_id=manifest.group_id,
            role=manifest.role,
            epoch=manifest.epoch,
            manifest_hash=manifest.hash(),
            threshold=manifest.threshold,
            participants=manifest.participants,
        )
        return replace(self, manifest=manifest).but(target=target)


class VaultHistory:
    """A vault's nodes by name, and its groups' share sets by group id."""

    def __init__(
        self,
        folder: Path,
        names: Sequence[str],
        kinds: dict[str, str] | None = None,
        *,
        is_fixed: bool = False,
    ) -> None:
        self._folder = folder
        self.members = {
            name: _member(folder / name, (kinds or {}).get(name, "api"), is_fixed) for name in names
        }
        for name in names:
            self.pin(name, *names)
        self.sets: dict[str, HeldSet] = {}
        self.certificates: list[Certificate] = []
        # The governance changes that requests carry, and the entries that have created each group's sets.
        self.decrees: list[HistoryDocuments] = []
        self.lines: dict[str, tuple[HistoryDocuments, ...]] = {}
        self._sets_by_hash: dict[bytes, HeldSet] = {}
        self.policy = POLICY
        self._asked_at = 0

    def close(self) -> None:
        for member in self.members.values():
            member.close()

    def copied(self, folder: Path) -> VaultHistory:
        """Return a copy of this history in another folder. The original must be closed."""
        shutil.copytree(self._folder, folder)
        other = copy.copy(self)
        other._folder = folder
        other.members = {name: member.copied(folder / name) for name, member in self.members.items()}
        other.sets, other.certificates, other.decrees = dict(self.sets), [*self.certificates], [*self.decrees]
        other.lines, other._sets_by_hash = dict(self.lines), dict(self._sets_by_hash)
        return other

    def id(self, name: str) -> str:
        return self.members[name].node_id

    def ids(self, names: Iterable[str]) -> tuple[str, ...]:
        return tuple(map(self.id, names))

    def pin(self, name: str, *others: str) -> None:
        member = self.members[name]
        for other in others:
            if other != name:
                card = self.members[other].card
                keys = card.signing_key, card.encryption_key
                pin = Pin(card.node_id, *keys, card.kind, other, "test", "tester", now_ms())
                member.store.pins.add(pin, member.data_key)

    def anchor(self, name: str) -> TrustAnchor:
        record = self.members[name].store.anchors.get(VAULT, self.members[name].data_key)
        assert record is not None
        return record.anchor

    def give_anchor(self, giver: str, *names: str) -> None:
        """Pin the giver's anchor on these nodes, as the operators of joining nodes do (R6)."""
        for name in names:
            member = self.members[name]
            member.store.vault_kinds.record_first_key(
                self.anchor(giver).certificate_hash, is_proved=bool(self.lines)
            )
            member.store.anchors.pin(
                self.anchor(giver),
                checked_how="telephone",
                pinned_by="tester",
                pinned_at=now_ms(),
                data_key=member.data_key,
            )

    # requests

    def manifest(self, group: str, names: Sequence[str], threshold: int, role: str, epoch: int) -> Manifest:
        cards = tuple(self.members[name].card for name in names)
        return Manifest(ORGANISATION, VAULT, group, role, epoch, threshold, cards)

    def key_gen(self, names: Sequence[str], threshold: int = 2) -> Proposal:
        return self._propose(KEY_GEN, self.manifest(MAIN, names, threshold, "main", 1))

    def group_id(self, names: Sequence[str], role: str = "signing") -> str:
        """Return the id of the first group of these nodes."""
        return derive_group_id(VAULT, role, self.ids(names), "000")

    def _first_roster(self, group_id: str, names: Sequence[str], threshold: int, role: str) -> Manifest:
        roster = self.manifest(group_id, names, threshold, role, 1)
        return roster if group_id else with_derived_id(roster, self.sets)

    def share_to(
        self, names: Sequence[str], threshold: int, role: str = "signing", *, group_id: str = ""
    ) -> Proposal:
        return self._propose(
            KEY_GEN_FROM_KEY_GROUP, self._first_roster(group_id, names, threshold, role), MAIN
        )

    def refresh(self, group: str = MAIN) -> Proposal:
        held = self.sets[group]
        manifest = replace(held.manifest, epoch=held.manifest.epoch + 1)
        return self._propose(REFRESH, manifest, group, retires=(held.retired(),))

    def reshare(
        self, names: Sequence[str], threshold: int, group: str = MAIN, replaces: dict[str, str] | None = None
    ) -> Proposal:
        held = self.sets[group]
        manifest = self.manifest(group, names, threshold, held.manifest.role, held.manifest.epoch + 1)
        return self._propose(
            RESHARE, manifest, group, retires=(held.retired(),), replaces=self.replaced(replaces or {})
        )

    def recover(self, replaces: dict[str, str], source: str = SPARE) -> Proposal:
        """Propose an in-place Recovery of the Main group. `replaces` maps old node names to new node
        names.
        """
        held = self.sets[MAIN]
        new = {self.id(old): self.members[new].card for old, new in replaces.items()}
        holders = tuple(new.get(card.node_id, card) for card in held.manifest.holders)
        manifest = replace(held.manifest, epoch=held.manifest.epoch + 1, holders=holders)
        return self._propose(
            RECOVERY, manifest, source, retires=(held.retired(),), replaces=self.replaced(replaces)
        )

    def recover_into(self, names: Sequence[str], threshold: int, source: str = SPARE) -> Proposal:
        manifest = self._first_roster("", names, threshold, "main")
        return self._propose(RECOVERY, manifest, source, retires=(self.sets[MAIN].retired(),))

    def change_role(self, group: str, source: str = MAIN, old_main: str = "retired") -> Proposal:
        return self._propose(ROLE_CHANGE, self.sets[group].manifest, source, original_main=old_main)

    def change_policy(self, **changes: Any) -> Proposal:
        new = replace(self.policy, predecessor=self.policy.hash(), **changes)
        proposal = self._propose(POLICY_CHANGE, self.sets[MAIN].manifest, MAIN, new_policy_hash=new.hash())
        return replace(proposal, new_policy=new)

    def sign(self, group: str = MAIN) -> Proposal:
        batch = SignBatch("ecdsa", "sha256", (BatchItem(b"pay 1"),))
        proposal = self._propose(SIGN, self.sets[group].manifest, group, sign=batch)
        return proposal.but(protocol=protocol_for(SIGN, batch))

    def erase(self, group: str, source: str = MAIN) -> Proposal:
        held = self.sets[group]
        return self._propose(ERASE, held.manifest, source, retires=(held.retired(),))

    def export(self, to: str, group: str = MAIN) -> Proposal:
        """Propose an Export to node `to`, which first creates and stores a recipient key."""
        recipient = key_import_export.create_export_recipient(self.node(to), VAULT)
        return self._propose(EXPORT, self.sets[group].manifest, group, export=recipient)

    def bring(self, names: Sequence[str], by: str, keys: tuple[ExpectedKey, ...]) -> Proposal:
        """Propose an Import of the `keys` that node `by` claims to have."""
        proposal = self._propose(
            IMPORT, self.manifest(MAIN, names, 2, "main", 1), importer=Importer(self.id(by))
        )
        return proposal.but(expected=keys, curves=tuple(key.curve for key in keys))

    def node(self, name: str) -> SignerNode:
        """Return the `SignerNode` object that the operator's commands use."""
        member = self.members[name]
        return SignerNode(member.store, member.data_key, self.folder(name))

    def folder(self, name: str) -> Path:
        """Return the node's state folder, for `--state`."""
        return self._folder / name

    def replaced(self, replaces: dict[str, str]) -> tuple[NodeReplacement, ...]:
        return tuple(NodeReplacement(self.id(old), self.id(new)) for old, new in replaces.items())

    def _propose(self, type: str, manifest: Manifest, source: str = "", **fields: Any) -> Proposal:
        dealing = self.sets[source] if source else None
        held = self.sets.get(manifest.group_id)
        self._asked_at = not_before = next_request_date(self._asked_at)
        intent = Intent(
            organisation_id=ORGANISATION,
            vault_id=VAULT,
            request_id=f"20260101000000{secrets.randbelow(10**18):018}",
            type=type,
            target=GroupReference(
                manifest.group_id,
                manifest.role,
                manifest.hash(),
                manifest.threshold,
                manifest.participants,
                manifest.epoch,
                held.certificate.hash() if held else b"",
            ),
            curves=CURVES,
            protocol=protocol_for(type),
            min_software="0.1.0",
            policy_hash=self.policy.hash(),
            requester=IntentRequester("robot", "robot-1", "ab" * 32),
            not_before=not_before,
            expires=not_before + self.policy.request_lifetime,
            nonce=secrets.token_bytes(32),
            description="For the tests",
            operators_needed=2,
            source=dealing.reference() if dealing else None,
            expected=ExpectedKey.of(dealing.certificate.statement) if dealing else (),
            eligible=dealing.manifest.node_ids if dealing else (),
            history=None if type == SIGN else self._next_link() if dealing else first_link(),
            **fields,
        )
        return Proposal(intent, manifest, dealing.manifest if dealing else None, self.policy)

    def _next_link(self) -> HistoryLink | None:
        return HistoryLink(bytes.fromhex(self.decrees[-1].digest)) if self.lines else None

    # decisions and documents

    def decide(self, proposal: Proposal, *names: str, decision: str = APPROVE) -> Proposal:
        """Return a copy of the proposal with signed decisions by these holders."""
        decisions = (self._vote(proposal, name, decision) for name in names)
        return replace(proposal, decisions=(*proposal.decisions, *decisions))

    def _vote(self, proposal: Proposal, name: str, decision: str) -> NodeApproval:
        intent, node_id = proposal.intent, self.id(name)
        vote = NodeApproval(intent.digest(), decision, node_id, now_ms())
        vote = vote.signed_by(self.members[name].identity.sign)

        def prove(group: GroupReference) -> bytes:
            share = self._sets_by_hash[group.certificate_hash].shares.get(name)
            return proofs.prove_vote(share, vote.digest) if share else b""

        if decision == APPROVE and proofs.needs_vote_proof(intent, node_id):
            vote = replace(vote, proof=prove(intent.source))
        if decision == APPROVE and proofs.needs_target_proof(intent, proposal.manifest, node_id):
            vote = replace(vote, target_proof=prove(intent.target))
        return vote

    def documents(self, proposal: Proposal, **changes: Any) -> RequestDocuments:
        """Return the documents that an honest coordinator sends for the proposal."""
        new_policy = proposal.new_policy
        documents = RequestDocuments(
            intent=proposal.intent.encode().decode(),
            manifest=proposal.manifest.encode().decode(),
            source_manifest=proposal.source_manifest.encode().decode() if proposal.source_manifest else "",
            policy=proposal.policy.encode().decode(),
            new_policy=new_policy.encode().decode() if new_policy else "",
            decisions=tuple(each.to_json() for each in proposal.decisions),
            certificates=tuple(each.encode() for each in self.certificates),
            decrees=tuple(self.decrees),
        )
        return replace(documents, **changes)

    def decree(self, proposal: Proposal, certificate: bytes = b"") -> HistoryDocuments:
        """Return a request as completed. A ceremony that has run in a proved vault has its real entry."""
        shown = self.documents(proposal)
        for entry in self.lines.get(proposal.manifest.group_id, ()):
            if (entry.intent, entry.certificate) == (shown.intent, certificate):
                return entry
        named = (
            self._sets_by_hash[each.certificate_hash] for each in proofs.list_named_sets(proposal.intent)
        )
        return HistoryDocuments(
            shown.intent,
            shown.manifest,
            shown.source_manifest,
            shown.policy,
            shown.new_policy,
            shown.decisions,
            certificate,
            named=tuple(each.certificate.encode() for each in named),
        )

    def download(self, name: str, group: str) -> None:
        """Give the node the governance entries, and the entries that have created the group's sets."""
        entries = {each.entry_id: each for each in (*self.decrees, *self.lines[group])}
        self.members[name].checks.history.add(self.anchor(name), entries.values())

    def _check(self, name: str, proposal: Proposal, check: Callable[[], CheckedRequest]) -> CheckedRequest:
        """Run a check, and repeat it after a download if the node lacks entries, as a running node does."""
        try:
            return check()
        except RefusalError as refusal:
            if (
                refusal.code not in (MISSING_ENTRIES, "target_not_certified")
                or proposal.manifest.group_id not in self.lines
            ):
                raise
        self.download(name, proposal.manifest.group_id)
        return check()

    def judge(
        self, name: str, proposal: Proposal, rules: LocalPolicy = RULES, **changes: Any
    ) -> CheckedRequest:
        """Run the checks that node `name` makes before it decides. Raise `RefusalError` if one fails."""
        checks, documents = self.members[name].checks, self.documents(proposal, **changes)
        return self._check(name, proposal, lambda: checks.check_request(documents, rules))

    def start(
        self, name: str, proposal: Proposal, dealers: Sequence[str] = (), attempt: int = 1, **changes: Any
    ) -> CheckedRequest:
        """Run the start checks of node `name`, whose decision is in the proposal. Raise `RefusalError` if one
        fails.
        """
        member = self.members[name]
        documents = self.documents(proposal, **changes)
        record = RequestRecord(
            documents.digest, "", VAULT, "", "", "", "", "", "", "", ASK, "", "", received_at=now_ms()
        )
        member.store.requests.save(record)
        for decision in proposal.decisions:
            if decision.node_id == member.node_id:
                member.store.requests.add_decision(decision, OPERATOR)
        start = StartOrder("00" * 32, attempt, self.ids(dealers), documents)
        checked = self._check(name, proposal, lambda: member.checks.check_start(record, start, RULES))
        context_for = member.checks.signing_context if proposal.intent.sign else member.checks.session_context
        context_for(checked, start)
        return checked

    # history

    def run(self, proposal: Proposal, dealers: Sequence[str] = (), unseen: Sequence[str] = ()) -> HeldSet:
        """Run the ceremony. Every participant except those in `unseen` records the outcome."""
        intent, manifest = proposal.intent, proposal.manifest
        source = self.sets[intent.source.group_id] if intent.source else None
        context = session_context(intent, manifest, proposal.source_manifest, 1, self.ids(dealers))
        by_id = {member.node_id: (name, member) for name, member in self.members.items()}
        names = {each.index: by_id[each.node_id] for each in context.participants}
        dealing = {each.index for each in context.dealers}
        machines: dict[int, Dealing] = {}
        bodies: dict[int, bytes] = {}
        shares: dict[str, KeyShare] = {}
        certificate: Certificate | None = None
        for index, (name, member) in names.items():
            machines[index], step = Dealing.start(
                context,
                index,
                member.identity.sign,
                source=source.certificate.statement if source else None,
                share=source.shares[name] if source and index in dealing else None,
            )
            bodies[index] = step.outgoing[0].body
        while certificate is None:
            sent, bodies = bodies, {}
            for index, machine in machines.items():
                step = machine.receive({other: body for other, body in sent.items() if other != index})
                if step.outgoing:
                    bodies[index] = step.outgoing[0].body
                if step.pending is not None:
                    shares[names[index][0]] = step.pending
                certificate = step.certificate or certificate
        held, is_proved = HeldSet(manifest, certificate, shares), intent.history is not None
        self.certificates.append(certificate)
        self.sets[manifest.group_id] = self._sets_by_hash[certificate.hash()] = held
        if is_proved:
            dealt = [source.shares[names[each.index][0]] for each in context.dealers] if source else []
            self._add_entry(proposal, held, dealt)
        for name, member in names.values():
            if name in unseen:
                continue
            record_certified_set(member.store, member.data_key, intent, certificate)
            if is_proved:
                if name in shares:
                    member.keep(shares[name], held)
                self.download(name, manifest.group_id)
        return held

    def _add_entry(self, proposal: Proposal, made: HeldSet, dealt: Sequence[KeyShare]) -> None:
        """Record a ceremony's entry, with every voter's approval. `dealt` has the dealers' old shares."""
        statement, group = made.certificate.statement, made.manifest.group_id
        voters = all_voters(required_votes(proposal.intent, proposal.manifest, proposal.policy))
        names = (name for name in self.members if self.id(name) in voters)
        entry = self.decree(self.decide(replace(proposal, decisions=()), *names), made.certificate.encode())
        if dealt:
            by_dealers = (proofs.prove_dealing(each, statement) for each in dealt)
            by_receivers = (proofs.prove_holding(each, statement) for each in made.shares.values())
            entry = replace(entry, proofs=(*by_dealers, *by_receivers))
        self.lines[group] = (*self.lines.get(group, ()), entry)
        if proposal.intent.extends_chain:
            self.decrees.append(entry)


def build_three_group_vault(folder: Path) -> VaultHistory:
    """Build a vault with a Main group (a, b, c), a Signing group (d, e) and a Recovery group (f, g, h).

    Each threshold is 2. Nodes x and y have only the anchor.
    """
    vault = VaultHistory(folder, "abcdefghxy", is_fixed=True)
    vault.run(vault.key_gen("abc"))
    vault.give_anchor("a", *"defghxy")
    vault.run(vault.share_to("de", 2), "ab")
    vault.run(vault.share_to("fgh", 2, "recovery"), "ab")
    return vault


def _member(folder: Path, kind: str, is_fixed: bool) -> Member:
    identity = fixed_identity(folder.name) if is_fixed else NodeIdentity.generate()
    store, data_key = create_node_store(folder, identity, kind)
    card = store.card()
    RequestChecks(store, data_key)  # A node's first checks initialise its store.
    store.close()
    return Member(folder, data_key, identity, card)
