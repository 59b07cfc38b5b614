"""The entry that a proved request adds to its vault's history when it succeeds (R38)."""

from collections.abc import Sequence

from tss import history, proofs
from tss.documents import load_certificate, parse_intent
from tss.models import RequestType, TssRequest
from tss.sync import policy_updates
from vaults import services as vaults
from vaults.models import Vault
from wire.codec.fields import FieldReader
from wire.history.entry import CompletedRequest, EntryError, verify_completed
from wire.history.proofs import list_named_sets


def build_entry(
    request: TssRequest, result: bytes = b"", share_proofs: Sequence[bytes] = ()
) -> CompletedRequest | None:
    """Return the request's verified entry, or None if the request is not proved.

    `result` is the encoded final certificate, or the key proof of an Erase. Raises EntryError if the nodes
    would not accept the entry.
    """
    intent = parse_intent(request.intent)
    if intent.history is None:
        return None
    hashes = dict.fromkeys(each.certificate_hash.hex() for each in list_named_sets(intent))
    content = {
        **proofs.serialize_documents(request),
        "certificate": proofs.to_base64(result),
        "named": [proofs.to_base64(load_certificate(each).encode()) for each in hashes],
        "proofs": [proofs.to_base64(each) for each in share_proofs],
    }
    return verify_completed(FieldReader(content, "entry"))


def describe_entry_error(error: EntryError) -> str:
    """Return the reason with which a request ends if `build_entry` fails."""
    return f"the result cannot be added to the vault's history: {error.message} ({error.code})"


def record_entry(request: TssRequest, completed: CompletedRequest | None) -> None:
    """Store the entry and move the tip, in the transaction of the success, which locks the vault.

    Call it before the request's effects, because those recheck the open requests against the tip.
    """
    if completed is None:
        return
    history.store_entry(request.vault_id, completed)
    policy_updates.mark_policy_update(request.vault_id)
    intent = completed.intent
    if not intent.extends_chain:
        return
    if completed.entry.link.after != history.load_tip(request.vault_id):
        # A stalled Recovery has completed after a change that a node uploaded or that release 0.5.0 made, so
        # the history has two sides. The rows stay on the tip's side, unless they get another Main group.
        if intent.type != RequestType.RECOVERY or intent.target.certificate_hash:
            return
        vault = Vault.objects.filter(pk=request.vault_id)
        if vault.exclude(policy=request.policy).update(policy=request.policy):
            vaults.announce_policy(vault.get())
    history.set_tip(request.vault_id, intent.digest())
