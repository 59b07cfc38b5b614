"""The endpoint from which nodes download the attachments of a vault policy (`wire.policy.attachments`)."""

from tss.models import Voter
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Holder, Node, PolicyAttachment
from vaults.selectors import parse_id
from wire.codec.canonical_json import Json


def handle_attachment(request: NodeRequest) -> dict[str, Json]:
    """Return the canonical text of one attachment.

    Raises ServiceError like `tss.nodes.handlers.handle_sync`, or 2028 if the vault has no such attachment or
    the node has no part in the vault.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        vault_id, hash = parse_id(fields.identifier("vault_id")), fields.hex("hash", 32)
    attachment = (
        PolicyAttachment.objects.filter(vault=vault_id, hash=hash.hex()).first() if vault_id else None
    )
    if attachment is None or not _takes_part(node, attachment):
        raise ServiceError(
            ErrorCode.NOT_FOUND, "The vault has no such attachment, or this node has no part in it."
        )
    return {"content": attachment.content}


def _takes_part(node: Node, attachment: PolicyAttachment) -> bool:
    """Return whether the node is a holder in the attachment's vault, or has been asked to become one."""
    return (
        Holder.objects.filter(node=node, group__vault=attachment.vault_id).exists()
        or Voter.objects.filter(node=node, request__vault=attachment.vault_id).exists()
    )
