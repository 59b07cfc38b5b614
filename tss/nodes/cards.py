"""Updates of a node's holder card, which invalidate requests whose rosters list the old card (R7)."""

from django.db import transaction

from tss import services
from tss.models import TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES
from vaults import services as vaults
from vaults.models import Node, Vault
from wire.codec.canonical_json import Json
from wire.holders.holder_card import HolderCard


def accept_new_card(*, node: Node, value: Json) -> None:
    """Store the node's new card, and end the waiting requests that would give it a share under the old card.

    Raises WireError, or ServiceError like `vaults.services.publish_card`.
    """
    card = HolderCard.from_json(value, "card")
    with transaction.atomic():
        vaults.publish_card(node=node, card=card)
        vault_ids = TssRequest.objects.filter(voters__node=node, state__in=CANCELLABLE_STATES).values("vault")
        for vault in Vault.objects.filter(pk__in=vault_ids).order_by("pk"):
            services.recheck_requests(vault)
