"""The attachments of a policy that a restored database has lost.

They can exceed the size of one request. A node then uploads the same request several times, with the address
book in the first upload, and with some of the descriptors in each.
"""

from collections.abc import Mapping

from tss.errors import ItemRefused
from tss.upload import Upload
from vaults import policies
from vaults.models import PolicyAttachment, Vault
from wire.policy.address_book import list_descriptor_hashes
from wire.policy.attachments import attachment_hash, is_attachment
from wire.policy.vault_policy import list_attachment_hashes


def restore_attachments(vault: Vault, upload: Upload) -> None:
    """Store the uploaded attachments of the policy that holds after the request.

    Raises ItemRefused if the policy does not name one of them, or WireError if its address book is invalid.
    """
    if not upload.attachments:
        return
    policy = upload.completed.texts["new_policy"] or upload.completed.texts["policy"]
    uploaded = {attachment_hash(text): text for text in upload.attachments}
    needed = _list_needed(vault, policy, uploaded)
    if not all(hash in needed and is_attachment(text, hash) for hash, text in uploaded.items()):
        raise ItemRefused("documents_mismatch", "an attachment does not match the new vault policy")
    policies.store_attachments(vault, uploaded.values())
    if not needed - policies.find_stored(vault.id, needed):
        policies.parse_policy(policy).check_attachments()


def lacks_attachments(vault: Vault, policy: str) -> bool:
    """Return whether the database lacks an attachment that both `policy` and the current policy name.

    An attachment of a past policy alone must not hold up a restore, because no node may have it any more.
    """
    if not (needed := _list_needed(vault, policy, {})):
        return False
    needed &= _list_needed(vault, vault.policy, {})
    return bool(needed - policies.find_stored(vault.id, needed))


def _list_needed(vault: Vault, policy: str, uploaded: Mapping[bytes, str]) -> set[bytes]:
    """Return the hashes of the policy's address book and, once that is known, of its descriptors."""
    needed = set(list_attachment_hashes(policy))
    for hash in tuple(needed):
        stored = PolicyAttachment.objects.filter(vault=vault, hash=hash.hex())
        book = uploaded.get(hash) or stored.values_list("content", flat=True).first()
        needed.update(list_descriptor_hashes(book or ""))
    return needed
