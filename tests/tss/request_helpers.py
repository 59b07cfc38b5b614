"""Helpers that create requests of every type and inspect them."""

from datetime import timedelta
from typing import Any

import pytest
from django.contrib.auth.models import User
from django.utils import timezone

from mpc.certificate import Certificate
from tests.tss.simulation import (
    SYSTEM,
    SimulatedCoordinator,
    SimulatedSigner,
    building_past,
    reload_request,
    run_job,
)
from tss.documents import parse_intent
from tss.job_queue import JobKind
from tss.models import Approval, ShareSet, TssRequest, Voter
from tss.nodes import sync_response
from tss.nodes.sync_rows import SyncCursor
from tss.reports.explanation import explain_request
from tss.services import guarded_group_changes
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Group, Member, Node, Vault
from vaults.policies import store_attachments
from wire.intents.intent import ExpectedKey, Intent
from wire.policy.address_book import AddressBook
from wire.policy.vault_policy import VaultPolicy, serialize_book
from wire.trust_anchor import TrustAnchor

SOURCE = "source_key_share_holder_group.key_share_holder_group_id"
SOURCE_NODES = "source_key_share_holder_group.tss_node_ids"
TARGET = "target_key_share_holder_group_id"


def request_error(coordinator: SimulatedCoordinator, **changes: Any) -> ServiceError:
    before = TssRequest.objects.count()
    with pytest.raises(ServiceError) as caught:
        coordinator.request(**changes)
    assert TssRequest.objects.count() == before
    return caught.value


def node_ids_of(*signers: SimulatedSigner) -> list[str]:
    return [signer.node_id for signer in signers]


def intent(request: TssRequest) -> Intent:
    return parse_intent(request.intent)


def active_set_hash(group: Group) -> bytes:
    return bytes.fromhex(ShareSet.objects.get(group=group, active=True).certificate_hash)


def voter_roles(request: TssRequest) -> dict[str, str]:
    """Map each holder's name to its votes: "source", "target" or both."""
    rows = Voter.objects.filter(request=request)
    return {row.name: "source" * row.source + "target" * row.target for row in rows}


def replace_holder(coordinator: SimulatedCoordinator, old: SimulatedSigner, new: SimulatedSigner) -> None:
    holder = coordinator.group.holders.select_related("group__vault").get(node=old.node_id)
    guarded_group_changes.replace_holder(actor=coordinator.actor, holder=holder, new_tss_node_id=new.node_id)


def overwrite_policy(coordinator: SimulatedCoordinator, **changes: Any) -> None:
    """Change the vault's policy directly in the database, without a request."""
    vault = Vault.objects.get(pk=coordinator.vault.pk)
    document = VaultPolicy.parse(vault.policy.encode()).to_json() | changes
    if "payees" in changes.get("book", {}) and not (book := AddressBook.from_json(changes["book"])).is_inline:
        store_attachments(vault, [book.encode().decode()])
        document["book"] = serialize_book(book)
    vault.policy = VaultPolicy.from_json(document).encode().decode()
    vault.save()


def create_member(coordinator: SimulatedCoordinator, name: str, role: str = "operator") -> Member:
    user = User.objects.create(username=name)
    return vaults.add_member(
        actor=SYSTEM, organisation=coordinator.organisation, user=user, role=role, name=name
    )


def assign_nodes(person: Member, *signers: SimulatedSigner) -> None:
    Node.objects.filter(pk__in=node_ids_of(*signers)).update(owner=person)


def go_offline(*node_ids: str, seconds: int = 3600) -> None:
    """Make it look as if these nodes had last contacted the coordinator `seconds` ago."""
    then = timezone.now() - timedelta(seconds=seconds)
    Node.objects.filter(pk__in=node_ids).update(last_seen_at=then)
    Approval.objects.filter(node__in=node_ids).update(received_at=then)


def group_with_shares(coordinator: SimulatedCoordinator, type: str, *names: str) -> Group:
    """A group of new nodes with shares of the key."""
    group = coordinator.new_group(type=type, signers=coordinator.join(*names))
    coordinator.succeeded(group, type="KeyGenFromKeyGroup", source_group_id=str(coordinator.group.id))
    group.refresh_from_db()
    return group


def explanation_of(request: TssRequest) -> dict[str, Any]:
    answer = explain_request(reload_request(request))
    assert answer["state"] == reload_request(request).state
    assert answer["summary"].endswith(".")
    assert answer["next"]
    return answer


def apply_change(coordinator: SimulatedCoordinator, group: Group | None = None, **changes: Any) -> TssRequest:
    with building_past(coordinator.vault.pk, changes):
        request = coordinator.approved(group, **changes)
        run_job(JobKind.START_CEREMONY, request.id)
    return reload_request(request)


def sync_response_for(signer: SimulatedSigner, *known: str, **passkeys: str) -> sync_response.SyncResponse:
    """Return what the coordinator sends to a node that already knows these digests and votes."""
    return sync_response.build_sync_response(signer.row, SyncCursor(frozenset(known), {}, {}, passkeys))


def anchor_of(key_gen: TssRequest) -> str:
    """As a node that took part in the KeyGen exports it."""
    wanted = Intent.parse(key_gen.intent.encode())
    certificate = Certificate.parse(bytes(ShareSet.objects.get(ceremony__request=key_gen).certificate))
    anchor = TrustAnchor(
        organisation_id=wanted.organisation_id,
        vault_id=wanted.vault_id,
        certificate_hash=certificate.hash(),
        root_keys=tuple(
            ExpectedKey(each.curve, each.root_key, each.chain_code) for each in certificate.statement.curves
        ),
        policy_hash=wanted.policy_hash,
        main_group_id=wanted.target.group_id,
        main_since=wanted.not_before,
    )
    return anchor.encode().decode()


def from_main(coordinator: SimulatedCoordinator) -> dict[str, str]:
    return {"type": "KeyGenFromKeyGroup", "source_group_id": str(coordinator.group.id)}
