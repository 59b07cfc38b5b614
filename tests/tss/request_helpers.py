"""Helpers that create requests of every type and inspect them."""

from datetime import timedelta
from typing import Any

import pytest
from django.contrib.auth.models import User
from django.utils import timezone

from tests.tss.simulation import SYSTEM, SimulatedCoordinator, SimulatedSigner
from tss.documents import parse_intent
from tss.models import Approval, ShareSet, TssRequest, Voter
from tss.services import guarded_group_changes
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Group, Member, Node, Vault
from vaults.policies import store_attachments
from wire.intents.intent import Intent
from wire.policy.address_book import AddressBook
from wire.policy.vault_policy import VaultPolicy, serialize_book

SOURCE = "source_key_share_holder_group.key_share_holder_group_id"
SOURCE_NODES = "source_key_share_holder_group.tss_node_ids"
TARGET = "target_key_share_holder_group_id"


def request_error(site: SimulatedCoordinator, **changes: Any) -> ServiceError:
    before = TssRequest.objects.count()
    with pytest.raises(ServiceError) as caught:
        site.request(**changes)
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


def replace_holder(site: SimulatedCoordinator, old: SimulatedSigner, new: SimulatedSigner) -> None:
    holder = site.group.holders.select_related("group__vault").get(node=old.node_id)
    guarded_group_changes.replace_holder(actor=site.actor, holder=holder, new_tss_node_id=new.node_id)


def overwrite_policy(site: SimulatedCoordinator, **changes: Any) -> None:
    """Change the vault's policy directly in the database, without a request."""
    vault = Vault.objects.get(pk=site.vault.pk)
    document = VaultPolicy.parse(vault.policy.encode()).to_json() | changes
    if "payees" in changes.get("book", {}) and not (book := AddressBook.from_json(changes["book"])).is_legacy:
        store_attachments(vault, [book.encode().decode()])
        document["book"] = serialize_book(book)
    vault.policy = VaultPolicy.from_json(document).encode().decode()
    vault.save()


def create_member(site: SimulatedCoordinator, name: str, role: str = "operator") -> Member:
    user = User.objects.create(username=name)
    return vaults.add_member(actor=SYSTEM, organisation=site.organisation, user=user, role=role, name=name)


def assign_nodes(person: Member, *signers: SimulatedSigner) -> None:
    Node.objects.filter(pk__in=node_ids_of(*signers)).update(owner=person)


def go_offline(*node_ids: str, seconds: int = 3600) -> None:
    """Make it look as if these nodes had last contacted the coordinator `seconds` ago."""
    then = timezone.now() - timedelta(seconds=seconds)
    Node.objects.filter(pk__in=node_ids).update(last_seen_at=then)
    Approval.objects.filter(node__in=node_ids).update(received_at=then)
