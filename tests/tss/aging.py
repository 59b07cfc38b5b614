"""Helpers that give a vault years of history quickly, by writing signed documents into rows and node stores.

Requests, votes and certificates are those that the real code would create and verify. Only the shares stay
the same, because dealing them takes a second.
"""

import secrets
from collections import defaultdict
from dataclasses import replace
from typing import Any
from unittest.mock import patch

from django.db.models import Model
from django.utils import timezone

from mpc.certificate import Certificate, activated_message, prepared_message
from mpc.keyshare import KeyShare
from mpc.session import SessionContext
from signers.store.tables.held_keys import open_share
from signers.store.tables.requests import AUTO, SUCCEEDED, RequestRecord
from signers.store.tables.shares import ERASED, FINAL, ShareRecord, share_associated_data
from signers.workflow.node import SignerNode
from signers.workflow.shares.share_lifecycle import record_certified_set
from tests.signers.earlier_release import apply_change
from tests.signers.world import now_ms
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.simulation import drive_ceremony, reload_request, run_job, submit_decision
from tss.ceremonies import certificates
from tss.documents import build_dealing_context, get_dealing_context
from tss.job_queue import JobKind
from tss.models import (
    Approval,
    Ceremony,
    Participant,
    Proofs,
    RequestEvent,
    SetStatement,
    ShareSet,
    State,
    TssRequest,
    Voter,
)
from tss.sync import proof_cache
from vaults.models import Group, Vault
from vaults.models import Node as NodeRow
from wire.ceremonies.share_set_statement import SignedSetStatement as SignedStatement
from wire.codec.canonical_json import canonical_bytes
from wire.history.proofs import prove_dealing, prove_holding
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent, RetiredSets
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import NodeApproval as SignedApproval


def main_group() -> Group:
    return Group.objects.get(type="MainGroup")


def refresh_quickly(coordinator: CoordinatorWithRealNodes) -> None:
    """Complete a Refresh with real requests, votes and rows, but without dealing new shares."""
    request, ceremony = _started(coordinator, coordinator.ask("Refresh", main_group()))
    certificate = _certify(coordinator, _active_certificate(), get_dealing_context(ceremony))
    shares, dealt = [_open_main_share(coordinator.nodes[name]) for name in NAMES], certificate.statement
    proofs = [prove_dealing(shares[each.source_index - 1], dealt) for each in dealt.context.dealers]
    proofs += [prove_holding(replace(each, statement=dealt), dealt) for each in shares]
    with (
        patch.object(certificates, "build_certificate", return_value=certificate),
        patch.object(certificates, "load_share_proofs", return_value=proofs),
    ):
        drive_ceremony(ceremony)
    assert reload_request(request).state == State.SUCCEEDED
    for name in NAMES:
        node = coordinator.nodes[name]
        _store_share_set(node, request, certificate)
        vault_id = str(request.vault_id)
        node.checks.history.add(
            node.anchor(vault_id), node.transport.fetch_entries(vault_id, [certificate.hash().hex()])
        )


def _open_main_share(node: SignerNode) -> KeyShare:
    [held] = node.store.shares.final_of_group(str(main_group().id))
    return open_share(held, node.identity.node_id, node.data_key)


def change_policy_quickly(coordinator: CoordinatorWithRealNodes, **policy: Any) -> None:
    """Complete a PolicyChange and write it into the nodes' stores, without any sync request."""
    request = coordinator.ask("PolicyChange", policy=policy)
    _started(coordinator, request)
    assert reload_request(request).state == State.SUCCEEDED
    for name in NAMES:
        node = coordinator.nodes[name]
        with node.store.database.transaction():
            _mark_request_known(node, request)
            apply_change(node.store, node.data_key, Intent.parse(request.intent.encode()))


def add_history(coordinator: CoordinatorWithRealNodes, refreshes: int, changes: int) -> None:
    """Add `refreshes` Refreshes with `changes` policy changes among them.

    They are newly signed copies of the latest results of `refresh_quickly` and `change_policy_quickly`,
    written directly into rows and stores. The vault's history must not be proved.
    """
    group, vault = main_group(), Vault.objects.get(pk=coordinator.vault.pk)
    refresh = TssRequest.objects.filter(type="Refresh").latest("created_at")
    change = TssRequest.objects.filter(type="PolicyChange").latest("created_at")
    certificate, roster = _active_certificate(), Manifest.parse(group.manifest.encode())
    policy = VaultPolicy.parse(vault.policy.encode())
    rows = _HistoryRows()
    for number in range(refreshes):
        context = certificate.statement.context
        held = {
            "epoch": context.epoch,
            "manifest_hash": roster.hash(),
            "certificate_hash": certificate.hash(),
        }
        # Spread the policy changes evenly.
        for _ in range((number + 1) * changes // refreshes - number * changes // refreshes):
            new = replace(policy, predecessor=policy.hash())
            intent = Intent.parse(change.intent.encode())
            assert intent.source is not None
            source = replace(intent.source, **held)
            intent = replace(intent, source=source, target=source, policy_hash=policy.hash())
            texts = {"manifest": roster, "source_manifest": roster, "policy": policy, "new_policy": new}
            made = rows.copy(coordinator, change, replace(intent, new_policy_hash=new.hash()), texts)
            policy = new
            for name in NAMES:
                rows.notes[name].append((made, None))
        intent, after = Intent.parse(refresh.intent.encode()), replace(roster, epoch=roster.epoch + 1)
        assert intent.source is not None
        intent = replace(
            intent,
            source=replace(intent.source, **held),
            target=replace(intent.target, **held | {"epoch": after.epoch, "manifest_hash": after.hash()}),
            retires=(RetiredSets(str(group.pk), context.epoch, certificate.hash()),),
            policy_hash=policy.hash(),
        )
        texts = {"manifest": after, "source_manifest": roster, "policy": policy}
        made = rows.copy(coordinator, refresh, intent, texts)
        certificate = _certify(coordinator, certificate, get_dealing_context(rows.ceremonies[-1]))
        rows.share_set(coordinator, made, certificate)
        roster = after
        for name in NAMES:
            rows.notes[name].append((made, certificate))
    rows.save()
    ShareSet.objects.filter(group=group).update(active=False)
    ShareSet.objects.filter(certificate_hash=certificate.hash().hex()).update(active=True)
    Group.objects.filter(pk=group.pk).update(
        epoch=roster.epoch, manifest=_text(roster), manifest_hash=roster.hash().hex()
    )
    Vault.objects.filter(pk=vault.pk).update(policy=_text(policy))
    for name, notes in rows.notes.items():
        _store_history(coordinator.nodes[name], notes)


def _store_history(node: SignerNode, notes: list[tuple[TssRequest, Certificate | None]]) -> None:
    """Store what the node would know had it taken part. The last note must have a certificate."""
    store, key = node.store, node.data_key
    with store.database.transaction():
        for request, certificate in notes[:-1]:
            _store_request(node, request)
            intent = Intent.parse(request.intent.encode())
            if certificate is None:
                apply_change(store, key, intent)
                continue
            context = certificate.statement.context
            record = ShareRecord.for_ceremony(context, intent.vault_id, intent.target.group_id, ERASED)
            store.shares.add(replace(record, certificate=certificate.encode(), erase_at=1))
            record_certified_set(store, key, intent, certificate)
        request, certificate = notes[-1]
        assert certificate is not None
        _store_share_set(node, request, certificate)


def _certify(
    coordinator: CoordinatorWithRealNodes, before: Certificate, context: SessionContext
) -> Certificate:
    """Return a certificate that presents the same shares as the result of this ceremony."""
    statement = replace(before.statement, context=context, ssid=secrets.token_bytes(32))
    members = [coordinator.nodes[name].identity for name in NAMES]
    prepared = tuple(each.sign(prepared_message(statement)) for each in members)
    activated = tuple(each.sign(activated_message(statement, prepared)) for each in members)
    return Certificate(statement, prepared, activated)


def _started(coordinator: CoordinatorWithRealNodes, request: TssRequest) -> tuple[TssRequest, Any]:
    """Let all holders approve the request, and start it."""
    for name in NAMES:
        if reload_request(request).state == State.AWAITING_APPROVAL:
            node = coordinator.nodes[name]
            submit_decision(node=_row(node), value=_approval(node, request).to_json())
    run_job(JobKind.START_CEREMONY, request.id)
    return request, Ceremony.objects.select_related("request").filter(request=request).first()


def _active_certificate() -> Certificate:
    """Return the certificate of the Main group's active share set."""
    return Certificate.parse(bytes(ShareSet.objects.get(group=main_group(), active=True).certificate))


def _store_share_set(node: SignerNode, request: TssRequest, certificate: Certificate) -> None:
    """Store a completed share set and erase the previous one, as the ceremony runner does."""
    store, own_id, key = node.store, node.identity.node_id, node.data_key
    [before] = store.shares.final_of_group(str(main_group().id))
    share = replace(open_share(before, own_id, key), statement=certificate.statement)
    context = certificate.statement.context
    record = ShareRecord.for_ceremony(context, before.vault_id, before.group_id, FINAL)
    sealed = key.seal(share_associated_data(record, own_id), share.encode())
    pairs = node.signing.pairwise_setup.open(before)
    assert pairs is not None
    paired = key.seal(share_associated_data(record, own_id, "pairs"), pairs.encode())
    with store.database.transaction():
        _mark_request_known(node, request)
        store.shares.add(replace(record, sealed=sealed, certificate=certificate.encode()))
        store.shares.add_pending_pairs(record.session_id, b"")
        store.shares.finish_pairs(record.session_id, paired)
        store.shares.retire([before], now_ms())
        store.shares.erase(before.session_id)
        record_certified_set(store, key, Intent.parse(request.intent.encode()), certificate)


def _row(node: SignerNode) -> NodeRow:
    return NodeRow.objects.get(pk=node.identity.node_id)


def _mark_request_known(node: SignerNode, request: TssRequest) -> None:
    """Store the request on the node, and record at the coordinator that the node has verified it."""
    _store_request(node, request)
    Voter.objects.filter(request=request, node=node.identity.node_id).update(proofs=Proofs.SOME)
    proof_cache.confirm_sent_proofs(request.voters.filter(node=node.identity.node_id))


def _store_request(node: SignerNode, request: TssRequest) -> None:
    """Store the request on the node as verified and succeeded."""
    node.store.requests.save(
        RequestRecord(
            digest=request.digest,
            request_id=request.id,
            vault_id=str(request.vault_id),
            group_id=str(request.target_group_id),
            intent=request.intent,
            manifest=request.manifest,
            source_manifest=request.source_manifest,
            policy=request.policy,
            new_policy=request.new_policy,
            proofs="",
            verdict=AUTO,
            code="",
            message="",
            state=State.SUCCEEDED,
            attempt=1,
            result=SUCCEEDED,
            received_at=now_ms(),
        )
    )


def _text(signed: Any) -> str:
    return canonical_bytes(signed.to_json()).decode()


class _HistoryRows:
    """Rows of succeeded requests, saved in bulk. `notes` holds what each node must store."""

    def __init__(self) -> None:
        self.requests: list[TssRequest] = []
        self.ceremonies: list[Ceremony] = []
        self.others: dict[type[Model], list[Any]] = defaultdict(list)
        self.notes: dict[str, list[tuple[TssRequest, Certificate | None]]] = defaultdict(list)

    def copy(
        self, coordinator: CoordinatorWithRealNodes, of: TssRequest, intent: Intent, texts: dict[str, Any]
    ) -> TssRequest:
        """Copy the request `of` with a new intent, and sign its approvals again."""
        number = f"{of.id[:14]}{secrets.randbelow(10**18):018}"
        intent = replace(intent, request_id=number, nonce=secrets.token_bytes(32))
        now = timezone.now()
        fields = {
            "intent": _text(intent),
            "digest": intent.digest().hex(),
            "created_at": now,
            "updated_at": now,
        }
        made = _copy(of, id=number, **fields, **{name: _text(each) for name, each in texts.items()})
        self.requests.append(made)
        self.others[Voter] += [_copy(each, id=None, request_id=number) for each in of.voters.all()]
        self.others[RequestEvent] += [
            _copy(each, id=None, request_id=number, time=now) for each in of.events.all()
        ]
        for each in of.approvals.all():
            [node] = [node for node in coordinator.nodes.values() if node.identity.node_id == each.node_id]
            signed = _approval(node, made).to_json()
            self.others[Approval] += [_copy(each, id=None, request_id=number, signed=signed)]
        for ceremony in of.ceremonies.all():
            context = build_dealing_context(made, 1, tuple(ceremony.dealers))
            session_id = context.session_id().hex()
            copied = _copy(ceremony, session_id=session_id, request_id=number)
            copied.request = made
            self.ceremonies.append(copied)
            self.others[Participant] += [
                _copy(each, id=None, ceremony_id=session_id) for each in ceremony.members.all()
            ]
        return made

    def share_set(
        self, coordinator: CoordinatorWithRealNodes, request: TssRequest, certificate: Certificate
    ) -> None:
        """Add a share set, and the holders' statements that they erased the previous one."""
        context = certificate.statement.context
        for before in self.others[ShareSet][-1:]:
            for name in NAMES:
                identity = coordinator.nodes[name].identity
                statement = SignedStatement(
                    state="erased",
                    vault_id=str(request.vault_id),
                    group_id=str(before.group_id),
                    epoch=before.epoch,
                    session_id=bytes.fromhex(before.ceremony_id),
                    node_id=identity.node_id,
                    time=now_ms(),
                )
                row = SetStatement(ceremony_id=before.ceremony_id, node_id=identity.node_id, state="erased")
                row.signed = statement.signed_by(identity.sign).to_json()
                self.others[SetStatement].append(row)
        self.others[ShareSet].append(
            ShareSet(
                group_id=request.target_group_id,
                ceremony_id=self.ceremonies[-1].pk,
                epoch=context.epoch,
                manifest=request.manifest,
                certificate=certificate.encode(),
                certificate_hash=certificate.hash().hex(),
                previous_hash=context.previous_certificate_hash.hex(),
            )
        )

    def save(self) -> None:
        TssRequest.objects.bulk_create(self.requests, batch_size=200)
        Ceremony.objects.bulk_create(self.ceremonies, batch_size=200)
        for model, rows in self.others.items():
            model._base_manager.bulk_create(rows, batch_size=500)


def _copy(row: Any, **changes: Any) -> Any:
    """Return an unsaved copy of the row with `changes` applied."""
    values = {field.attname: getattr(row, field.attname) for field in row._meta.concrete_fields}
    return type(row)(**values | changes)


def _approval(node: SignerNode, request: TssRequest) -> SignedApproval:
    approval = SignedApproval(
        digest=bytes.fromhex(request.digest),
        decision="approve",
        node_id=node.identity.node_id,
        time=now_ms(),
        reason="",
    )
    return approval.signed_by(node.identity.sign)
