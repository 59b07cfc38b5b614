"""Real nodes with stores on disk that use the node API without HTTP, inside the test's transaction."""

import json
import shutil
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from secrets import token_hex
from typing import Any

from product import VERSION
from quorate.restore.node_api import handle_signed
from signers.coordinator.responses import (
    HistoryDocuments,
    NodeSyncResponse,
    PolicySyncResponse,
    StreamEvent,
    VaultOrigin,
    parse_attachment,
    parse_entries,
    parse_introductions,
    parse_missing_digests,
    parse_not_frozen,
    parse_pairing_messages,
    parse_proposals,
    parse_vault_names,
)
from signers.coordinator.transport import (
    ANCHOR_PATH,
    ATTACHMENT_PATH,
    ENTRIES_PATH,
    FREEZE_PATH,
    HISTORY_PATH,
    INTRODUCTIONS_PATH,
    ITEMS_PATH,
    MAX_RESPONSE_BYTES,
    NOT_FROZEN_PATH,
    PAIR_PATH,
    POLICIES_PATH,
    PROPOSALS_PATH,
    SETUP_PATH,
    SIGNED_PATH,
    SYNC_PATH,
    VAULT_NAMES_PATH,
    TransportError,
)
from signers.store.backup_records import BACKUP, record_backup_event
from signers.store.identity import NodeIdentity
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.pins import Pin
from signers.workflow.node import SignerNode, create_node, open_store
from tests import fixture_cache
from tests.signers.earlier_release import learn_change
from tests.signers.empty_store import create_empty_store
from tests.signers.world import CHEAP, DEMO_POLICY, SECRET, now_ms
from tests.tss.simulation import SYSTEM, building_past, earlier_release, skip_backup_default
from tss import job_queue, proofs
from tss.builders import RequestParams
from tss.ceremonies import driver
from tss.documents import parse_intent
from tss.models import OPEN_STATES, TssRequest
from tss.nodes import attachments, entries, handlers, history, introductions, pairing, policies, setup_reports
from tss.nodes.not_frozen import handle_not_frozen
from tss.services import create_request
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Group, Organisation, Vault
from vaults.services import HolderChoice
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.codec.canonical_json import Json, canonical_bytes, parse_json
from wire.holders.introduction import SignedIntroduction
from wire.holders.pairing import PairingMessage, PairingProposal
from wire.intents.intent import GOVERNANCE_TYPES
from wire.node_api.node_request_signature import sign_request
from wire.node_api.setup_report import SetupReport
from wire.policy.policy_statement import SignedPolicyStatement
from wire.votes.freeze import SignedFreeze
from wire.votes.not_frozen import NotFrozen

NAMES = ("Alice", "Bob", "Carol")
SetupStep = Callable[["CoordinatorWithRealNodes"], None]


class InProcessTransport:
    """A node transport that passes the same signed bytes as HTTP directly to the handlers.

    `refused` holds the errors for uploaded past requests. `carried` counts the bytes of `sync` requests and
    responses, and `answer` is the latest response. `submitted` holds the items of each submission.
    """

    def __init__(self, identity: NodeIdentity) -> None:
        self._identity = identity
        self.refused: list[Any] = []
        self.carried = 0
        self.fetched: list[bytes] = []
        self.answer = NodeSyncResponse()
        self.submitted: list[dict[str, Any]] = []

    def sync(self, body: dict[str, Json], wait_ms: int) -> NodeSyncResponse:
        call = self._call(SYNC_PATH, {**body, "wait_ms": wait_ms})
        done = handlers.handle_sync(call)
        answer = {**done.to_json(), "server_time": call.time}
        encoded = json.dumps(answer).encode()
        self.carried += len(call.body) + len(encoded)
        self.answer = NodeSyncResponse.from_json(parse_json(encoded, max_bytes=MAX_RESPONSE_BYTES))
        return self.answer

    def history(self, digests: Sequence[str], requests: Sequence[HistoryDocuments]) -> tuple[str, ...]:
        body = {"digests": list(digests), "requests": [each.to_json() for each in requests]}
        answer = history.handle_history(self._call(HISTORY_PATH, body))
        self.refused += answer["errors"]
        return parse_missing_digests(answer)

    def submit(self, items: dict[str, Json]) -> NodeSyncResponse:
        self.submitted.append(items)
        [taken] = handlers.handle_submissions([self._call(ITEMS_PATH, items)])
        if isinstance(taken, Exception):
            raise taken
        return StreamEvent.from_json(taken)

    def introduce(
        self, words: Sequence[SignedIntroduction], digests: Sequence[str]
    ) -> tuple[SignedIntroduction, ...]:
        body = {"introductions": [each.to_json() for each in words], "digests": list(digests)}
        return parse_introductions(introductions.handle_introductions(self._call(INTRODUCTIONS_PATH, body)))

    def policies(
        self, statement: SignedPolicyStatement, *saved: SignedSetStatement, history_page: int = 0
    ) -> PolicySyncResponse:
        body = {"saved": [each.to_json() for each in saved]} if saved else {}
        body |= {"history_page": history_page} if history_page else {}
        call = self._call(POLICIES_PATH, {"statement": statement.to_json(), **body})
        return PolicySyncResponse.from_json(policies.handle_policies(call))

    def fetch_entries(self, vault_id: str, digests: Sequence[str]) -> list[HistoryDocuments]:
        call = self._call(ENTRIES_PATH, {"vault_id": vault_id, "digests": list(digests)})
        return parse_entries(entries.handle_entries(call))

    def report_signed(self, body: dict[str, Json]) -> tuple[str, ...]:
        return parse_missing_digests(handle_signed(self._call(SIGNED_PATH, body)))

    def not_frozen(self, messages: Sequence[NotFrozen]) -> list[NotFrozen]:
        body = {"items": [each.to_json() for each in messages]}
        return parse_not_frozen(handle_not_frozen(self._call(NOT_FROZEN_PATH, body)))

    def freeze(self, freeze: SignedFreeze) -> None:
        handlers.handle_freeze(self._call(FREEZE_PATH, {"freeze": freeze.to_json()}))

    def report_setup(self, report: SetupReport) -> None:
        setup_reports.handle_setup(self._call(SETUP_PATH, report.to_json()))

    def fetch_attachment(self, vault_id: str, hash: bytes) -> str:
        self.fetched.append(hash)
        call = self._call(ATTACHMENT_PATH, {"vault_id": vault_id, "hash": hash.hex()})
        try:
            return parse_attachment(attachments.handle_attachment(call))
        except ServiceError as error:
            raise TransportError("refused_by_coordinator", error.message, error.status) from None

    def fetch_vault_origin(self, vault_id: str) -> VaultOrigin:
        call = self._call(ANCHOR_PATH, {"vault_id": vault_id})
        try:
            return VaultOrigin.from_json(handlers.handle_anchor(call))
        except ServiceError as error:
            raise TransportError("refused_by_coordinator", error.message, error.status) from None

    def vault_names(self) -> dict[str, str]:
        return parse_vault_names(pairing.handle_vault_names(self._call(VAULT_NAMES_PATH, {})))

    def pairing_proposals(self) -> list[PairingProposal]:
        return parse_proposals(pairing.handle_proposals(self._call(PROPOSALS_PATH, {})))

    def pair(self, proposal_hash: bytes, message: PairingMessage) -> list[PairingMessage]:
        call = self._call(PAIR_PATH, {"proposal": proposal_hash.hex(), **message.to_json()})
        return parse_pairing_messages(pairing.handle_pair(call))

    def _call(self, path: str, body: dict[str, Json]) -> handlers.NodeRequest:
        identity, now = self._identity, time.time_ns() // 1_000_000
        content = canonical_bytes(body)
        headers = sign_request(
            identity.sign, node_id=identity.node_id, method="POST", path=path, time=now, body=content
        )
        return handlers.NodeRequest(
            identity.node_id, path, now, bytes.fromhex(headers["X-Quorate-Signature"]), content
        )


class CoordinatorWithRealNodes:
    """An organisation with a vault whose holders are real nodes that approve automatically."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.organisation: Organisation = vaults.create_organisation(actor=SYSTEM, name="Acme")
        self.vault: Vault = vaults.create_vault(
            actor=SYSTEM, organisation=self.organisation, name="Treasury", type="Org-Controlled"
        )
        self.nodes: dict[str, SignerNode] = {}

    @classmethod
    def keyed(
        cls, template: Path, folder: Path, *steps: SetupStep, proved: bool = True
    ) -> CoordinatorWithRealNodes:
        """Return a copy in which Alice, Bob and Carol hold a 2-of-3 key, and on which `steps` have run.

        The original is built once per process, in `template`, so each step must be a module-level function.
        The nodes restart after each step, and keep only what they have stored. Without `proved`, the vault's
        history is not proved, as if its key had been generated before 0.5.0.
        """
        coordinator, names = fixture_cache.cached_setup(_make_keyed, template, proved, *steps)
        coordinator.folder = shutil.copytree(coordinator.folder, folder)
        for name in names:
            coordinator.open(name)
        return coordinator

    def join(self, name: str, *, pinned: bool = True, kind: str = "api") -> None:
        """Create and enrol a node. With `pinned`, it and all other nodes pin each other."""
        store = create_empty_store(self.folder / name)
        create_node(store, SECRET, kind, CHEAP)
        (self.folder / name / "policy.toml").write_text(DEMO_POLICY)
        store.set_setting("coordinator", "http://127.0.0.1:1")
        store.set_setting("organisation_id", str(self.organisation.id))
        store.close()
        others = list(self.nodes)
        self.open(name)
        self.enrol(name)
        for other_name in others if pinned else ():
            self.pin(name, other_name)
            self.pin(other_name, name)

    def pin(self, name: str, other: str) -> None:
        """Pin `other` on node `name`, as its operator does after comparing fingerprints."""
        node, card = self.nodes[name], self.nodes[other].store.card()
        keys = card.signing_key, card.encryption_key
        node.store.pins.add(
            Pin(card.node_id, *keys, card.kind, other, "test", "tester", now_ms()), node.data_key
        )

    def open(self, name: str) -> SignerNode:
        """Open and unlock the node's store, and return the node."""
        node = SignerNode.unlock(open_store(self.folder / name), SECRET, self.folder / name)
        node._transport = InProcessTransport(node.identity)
        self.nodes[name] = node
        return node

    def enrol(self, name: str) -> None:
        card = self.nodes[name].store.card()
        service = card.kind == "service"
        organisation = None if service else self.organisation
        code = vaults.create_enrolment_code(
            actor=SYSTEM, organisation=organisation, name=name, service=service
        )
        vaults.enrol_node(code=code, holder_card=card.to_json(), software=VERSION)

    def group(self, *names: str, type: str = "MainGroup", threshold: int = 2) -> Group:
        holders = [HolderChoice(self.nodes[name].identity.node_id) for name in names]
        return vaults.create_group(
            actor=SYSTEM,
            vault=self.vault,
            type=type,
            participants=len(names),
            threshold=threshold,
            holders=holders,
        )

    def ask(self, type: str, group: Group | None = None, **changes: Any) -> TssRequest:
        target = "" if group is None else str(group.id)
        vault = Vault.objects.get(pk=self.vault.pk)
        actor = changes.pop("actor", Actor.system("test"))
        return create_request(
            RequestParams(actor=actor, vault=vault, type=type, target_group_id=target, **changes)
        )

    def run(self, request: TssRequest) -> TssRequest:
        """Run nodes and workers until the request has ended."""
        for _ in range(40):
            self.step(request)
            if request.state not in OPEN_STATES:
                break
        return request

    def step(self, request: TssRequest) -> None:
        """Sync each node once, then run the jobs that are due."""
        for node in self.nodes.values():
            node.sync_once(0)
        TssRequest.objects.filter(state="Approved").update(look_at=None)
        for job in job_queue.list_due_jobs():
            driver.run_due_step(*job)
        request.refresh_from_db()

    def succeed(self, type: str, group: Group | None = None, **changes: Any) -> TssRequest:
        """Create a request, run it until it succeeds, and sync every node."""
        with building_past(self.vault.pk, {"type": type, **changes}):
            request = self.run(self.ask(type, group, **changes))
        assert request.state == "Succeeded", (request.state, request.state_reason, self.logs())
        self.learn_if_unproved(request)
        for node in self.nodes.values():
            node.sync_once(0)
        return request

    def learn_if_unproved(self, request: TssRequest) -> None:
        if request.type in GOVERNANCE_TYPES and parse_intent(request.intent).history is None:
            fields = proofs.serialize_documents(TssRequest.objects.get(pk=request.pk)) | {"certificate": ""}
            learn_change(self.nodes.values(), HistoryDocuments.from_json(fields, "change"))

    def save_shares(self, *names: str) -> None:
        """Let these holders save their shares without the cost of a file, and say so to the coordinator."""
        for node in map(self.nodes.__getitem__, names):
            held = (parse_certificate(x.certificate).hash().hex() for x in node.store.shares.active())
            record_backup_event(node.store, BACKUP, held, now_ms())
            node.sync_once(0)

    def logs(self) -> dict[str, list[str]]:
        return {
            name: [each.message for each in node.store.log_entries()] for name, node in self.nodes.items()
        }

    def close(self) -> None:
        for node in self.nodes.values():
            node.store.close()


def _make_keyed(
    template: Path, proved: bool, *steps: SetupStep
) -> tuple[CoordinatorWithRealNodes, list[str]]:
    """Return a coordinator whose nodes are closed, and their names."""
    folder = template / token_hex(4)
    if steps:
        coordinator = CoordinatorWithRealNodes.keyed(template, folder, *steps[:-1], proved=proved)
        steps[-1](coordinator)
    else:
        coordinator = CoordinatorWithRealNodes(folder)
        skip_backup_default(coordinator.vault)
        for name in NAMES:
            coordinator.join(name)
        with earlier_release(not proved):
            coordinator.succeed("KeyGen", coordinator.group(*NAMES))
    names = list(coordinator.nodes)
    coordinator.close()
    coordinator.nodes = {}
    return coordinator, names
