"""The attachments of a policy change that a restored database has lost.

They can exceed the size of one request. A node then uploads the same change several times, with the address
book in the first upload, and with some of the descriptors in each.
"""

from tss.errors import ItemRefused
from tss.restore.verification import HistoricRequest
from vaults import policies
from vaults.models import PolicyAttachment, Vault
from wire.policy.address_book import list_descriptor_hashes
from wire.policy.attachments import attachment_hash, is_attachment
from wire.policy.vault_policy import list_attachment_hashes


def restore_attachments(vault: Vault, historic: HistoricRequest) -> bool:
    """Store the uploaded attachments, and return whether the vault has all that the new policy needs.

    Raises ItemRefused if the policy does not name one of them, or WireError if its address book is invalid.
    """
    uploaded = {attachment_hash(text): text for text in historic.attachments}
    needed = set(list_attachment_hashes(historic.texts["new_policy"]))
    for hash in tuple(needed):
        stored = PolicyAttachment.objects.filter(vault=vault, hash=hash.hex())
        book = uploaded.get(hash) or stored.values_list("content", flat=True).first()
        needed.update(list_descriptor_hashes(book or ""))
    if not all(hash in needed and is_attachment(text, hash) for hash, text in uploaded.items()):
        raise ItemRefused("documents_mismatch", "an attachment does not match the new vault policy")
    policies.store_attachments(vault, uploaded.values())
    if needed - policies.find_stored(vault.id, needed):
        return False
    if uploaded:
        policies.parse_policy(historic.texts["new_policy"]).check_attachments()
    return True
