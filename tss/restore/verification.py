"""Verification of a past request that a node uploads. The node's claim alone is never trusted.

The request itself is verified as nodes verify it (`wire.history.entry`). The checks here tie it to a vault of
the database, as a node ties it to its trust anchor (R3).
"""

import json

from tss.documents import load_certificate, parse_manifest
from tss.errors import ItemRefused
from tss.models import HistoryEntry, ShareSet
from tss.upload import Upload
from vaults.models import Group, Node, Vault
from vaults.selectors import find_by_uuid, parse_id
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader
from wire.history.entry import CompletedRequest, EntryError, verify_completed
from wire.intents.intent import ERASE, ExpectedKey
from wire.policy.address_book import MAX_CONTRACTS


def parse_upload(node: Node, value: Json) -> Upload:
    """Verify an uploaded request by itself. Raises ItemRefused, WireError or CanonicalError."""
    fields = FieldReader(value, "request")
    has_attachments = fields.has("attachments")
    attachments = fields.texts("attachments", max_length=1 + MAX_CONTRACTS) if has_attachments else ()
    try:
        completed = verify_completed(fields)
    except EntryError as error:
        raise ItemRefused(error.code, error.message) from None
    fields.end()
    return Upload(node, completed, attachments)


def load_entry(entry_id: bytes) -> CompletedRequest:
    """Return a stored entry with all its documents."""
    content = HistoryEntry.objects.values_list("content", flat=True).get(entry_id=entry_id.hex())
    return verify_completed(FieldReader(json.loads(content), "entry"))


def require_vault(upload: Upload) -> Vault:
    """Return the request's vault, if the node may upload requests of that vault. Raises ItemRefused."""
    intent = upload.completed.intent
    if (vault_id := parse_id(intent.vault_id)) is None or str(vault_id) != intent.vault_id:
        raise ItemRefused("malformed", "the request has a vault id that is not a UUID")
    vault = Vault.objects.select_related("organisation").filter(pk=vault_id).first()
    if vault is None or str(vault.organisation_id) != intent.organisation_id:
        raise ItemRefused("unknown_vault", "the coordinator's database does not have this vault")
    # Nothing can show that a node has joined later until the first key is there.
    is_first_key = intent.source is None and upload.node.organisation_id == vault.organisation_id
    if not (is_first_key or upload.node.pk in upload.completed.cards or _has_held_share(upload.node, vault)):
        raise ItemRefused("foreign_node", "this node is not a holder in the request or in its vault")
    return vault


def check_key(vault: Vault, completed: CompletedRequest) -> None:
    """Raise ItemRefused unless the request is about the vault's own key."""
    first_sets = ShareSet.objects.filter(group__vault=vault, previous_hash="")
    first_hash, intent = first_sets.values_list("certificate_hash", flat=True).first(), completed.intent
    if intent.source is None and first_hash is None:
        _check_first_group(vault, completed)
    elif intent.source is None:
        # Equal root keys are not enough, because anybody can copy them into a certificate.
        if completed.entry.set_hash.hex() != first_hash:
            raise ItemRefused("foreign_certificate", "the vault has received a key from another request")
    elif first_hash is None:
        raise ItemRefused("not_yet", "the coordinator's database does not have the vault's first key")
    elif intent.expected != ExpectedKey.of(load_certificate(first_hash).statement):
        code = "bad_key_proof" if intent.type == ERASE else "foreign_certificate"
        raise ItemRefused(code, "the request names other root keys than those of the vault")


def _check_first_group(vault: Vault, completed: CompletedRequest) -> None:
    """Raise ItemRefused unless the database has chosen these holders, whom no earlier set vouches for."""
    roster = completed.manifest
    group = find_by_uuid(Group.objects.filter(vault=vault, retired_at=None), roster.group_id)
    chosen = parse_manifest(group.manifest) if group else None
    if chosen is None or (chosen.group_id, set(chosen.node_ids)) != (roster.group_id, set(roster.node_ids)):
        raise ItemRefused(
            "unknown_group", "the coordinator's database does not have the group that received this first key"
        )


def _has_held_share(node: Node, vault: Vault) -> bool:
    if ShareSet.objects.filter(group__vault=vault, ceremony__members__node=node).exists():
        return True
    # An entry has no rows while an earlier one is missing, and its holders must be able to supply that one.
    dealings = HistoryEntry.objects.filter(vault=vault, content__contains=node.pk).exclude(set_hash="")
    contents = map(json.loads, dealings.values_list("content", flat=True))
    return any(node.pk in parse_manifest(each["manifest"]).node_ids for each in contents)
