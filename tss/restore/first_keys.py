"""The first key of a vault that is newer than the backup.

Nothing in the database vouches for such a key, and any enrolled node can invent one. So it is only offered,
until an administrator has compared it with a holder. The nodes then upload the later history as usual.
"""

import json
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass
from uuid import UUID

from django.db.models import QuerySet

from tss.ceremonies.publish import get_root_keys
from tss.errors import ItemRefused
from tss.models import OfferedKey
from tss.restore import rebuild, records, verification
from tss.upload import Upload
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import Organisation, Project, RootKey, Vault, VaultType

# Former holders can invent any number of keys.
MAX_OFFERS_PER_NODE = 1000


@dataclass(frozen=True)
class Offer:
    """One first key, with the names of all nodes that have uploaded it."""

    upload: Upload
    uploaded_by: list[str]

    @property
    def vault_id(self) -> UUID:
        return UUID(self.upload.completed.intent.vault_id)

    @property
    def root_keys(self) -> dict[str, str]:
        certificate = self.upload.completed.certificate
        return get_root_keys(certificate) if certificate else {}


def record_offer(upload: Upload, refusal: ItemRefused) -> None:
    """Keep a refused upload, if it is a first key that only lacks its vault or its group."""
    completed, node = upload.completed, upload.node
    is_own = completed.intent.organisation_id == str(node.organisation_id)
    if refusal.code in ("unknown_vault", "unknown_group") and completed.intent.source is None and is_own:
        own = OfferedKey.objects.filter(node=node)
        if own.count() < MAX_OFFERS_PER_NODE:
            values = {"vault_id": completed.intent.vault_id, "content": json.dumps(completed.to_json())}
            own.get_or_create(node=node, entry_id=completed.entry_id, defaults=values)


def select_offers() -> QuerySet[OfferedKey]:
    """Select the offers for vaults that have no key."""
    return OfferedKey.objects.exclude(vault_id__in=RootKey.objects.values("vault"))


def list_offers(organisation: Organisation) -> list[Offer]:
    """Return the keys that the organisation's nodes offer for vaults without a key."""
    rows = select_offers().filter(node__organisation=organisation).select_related("node")
    by_entry = defaultdict(list)
    for row in rows.order_by("pk"):
        by_entry[row.entry_id].append(row)
    return [
        Offer(
            verification.parse_upload(same[0].node, json.loads(same[0].content)),
            [each.node.name for each in same],
        )
        for same in by_entry.values()
    ]


def restore_vault(
    actor: Actor, organisation: Organisation, offer: Offer, name: str, project: Project | None
) -> Vault:
    """Store the key, and its vault if that is missing, in the caller's transaction. Raises ServiceError."""
    completed = offer.upload.completed
    if (vault := Vault.objects.filter(pk=offer.vault_id).first()) is None:
        type = VaultType.USER_CONTROLLED if project else VaultType.ORG_CONTROLLED
        vault = vaults.create_vault(
            actor=actor, organisation=organisation, name=name, type=type, project=project, id=offer.vault_id
        )
    vaults.lock_vault(vault)
    is_own = vault.organisation_id == organisation.pk
    if not is_own or not records.can_store_group(vault, completed.manifest.group_id):
        raise wrong_state("The key names a vault or a group that belongs to somebody else.")
    records.get_or_create_group(vault, completed.manifest)
    # The refusal may only say that the policy's attachments are missing, which the nodes upload again.
    with suppress(ItemRefused):
        rebuild.restore_request(offer.upload)
    if not RootKey.objects.filter(vault=vault).exists():
        raise wrong_state("The key does not fit the vault's groups. Recover it offline instead.")
    OfferedKey.objects.filter(vault_id=vault.pk).delete()
    detail = {"entry": completed.entry_id, "uploaded_by": offer.uploaded_by}
    actor.record_audit_event("vault.first_key_accepted", f"vault:{vault.pk}", detail, organisation.pk)
    return vault
