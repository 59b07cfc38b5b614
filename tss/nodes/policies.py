"""The endpoint that relays policy statements and delivers governance changes.

The coordinator only relays here: every node verifies the response against its own trust anchor.
"""

from typing import Any

from django.db import transaction
from django.db.models import Exists, Max, OuterRef

from tss import proofs
from tss.documents import parse_intent, parse_manifest
from tss.models import Ceremony, CeremonyState, PolicyStatement, RequestType, ShareSet, TssRequest
from tss.nodes import erase_delivery
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from tss.sync import policy_updates
from vaults import services as vaults
from vaults.errors import ErrorCode, ServiceError, invalid
from vaults.models import Node, Vault
from vaults.selectors import parse_id
from wire.codec.canonical_json import Json
from wire.intents.intent import POLICY_CHANGE
from wire.policy import policy_statement

# A node that is further behind sends a new statement, and gets the next page.
_MAX_CHANGES = 256


def handle_policies(request: NodeRequest) -> dict[str, Json]:
    """Store the node's policy statement, and return the changes that it missed and the others' statements.

    Raises ServiceError like `tss.nodes.handlers.handle_sync`, or 2028 for a vault in which the node never
    held a share.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        statement = policy_statement.SignedPolicyStatement.from_json(
            fields.take("statement"), "body.statement"
        )
    if statement.node_id != node.pk or not statement.verify(bytes.fromhex(node.signing_key)):
        raise invalid("statement.signature", "is not a valid signature from this node")
    vault = _require_held_vault(node, statement.vault_id)
    _store_statement(node, vault, statement)
    # The sets are read before the changes. A node before 0.4.0 that learned of a newer set of the Main group
    # would refuse a change that an older set decided.
    sets = _list_signing_sets(vault)
    missed = proofs.add_confirmation(_find_missed_changes(vault, statement))
    page, sets = missed[:_MAX_CHANGES], sets if len(missed) <= _MAX_CHANGES else []
    known = {each.certificate_hash.hex() for each in statement.groups}
    tips = {
        *proofs.collect_certificate_hashes(parse_intent(each.intent) for each in page),
        *(each.certificate_hash for each in sets),
    }
    other_statements = PolicyStatement.objects.filter(vault=vault, statement__isnull=False).exclude(node=node)
    response: dict[str, Any] = {
        "certificates": [proofs.to_base64(each) for each in proofs.load_certificate_chain(tips, known)],
        "decrees": [proofs.serialize_governance_change(each) for each in page],
        "groups": [{"manifest": each.manifest, "certificate_hash": each.certificate_hash} for each in sets],
        "statements": list(other_statements.order_by("pk").values_list("statement", flat=True)),
    }
    if page and (erasures := erase_delivery.list_vault_erasures(node, vault)):
        response["erasures"] = erasures
    return response


def _require_held_vault(node: Node, vault_id: str) -> Vault:
    """Return the vault if the node took part in creating its shares. Raises ServiceError 2028 otherwise."""
    key = parse_id(vault_id)
    # A node adopts its share a moment before the coordinator publishes the set, so the open ceremony is read
    # first: by the time of the second query it is either still open or published.
    running = Ceremony.objects.filter(
        vault=key, state=CeremonyState.OPEN, changes_shares=True, members__node=node
    )
    held = ShareSet.objects.filter(group__vault=key, ceremony__members__node=node)
    if key is None or not (running.exists() or held.exists()):
        raise ServiceError(
            ErrorCode.NOT_FOUND, "The vault does not exist, or this node has never held a key share in it."
        )
    return Vault.objects.get(pk=key)


def _store_statement(node: Node, vault: Vault, statement: policy_statement.SignedPolicyStatement) -> None:
    signed = statement.to_json()
    with transaction.atomic():
        vaults.lock_vault(vault)
        row = PolicyStatement.objects.filter(vault=vault, node=node)
        if row.values_list("statement", flat=True).first() != signed:
            policy_updates.mark_policy_update(vault.pk)
        PolicyStatement.objects.update_or_create(
            vault=vault, node=node, defaults={"statement": signed, "has_news": False}
        )


def _list_signing_sets(vault: Vault) -> list[ShareSet]:
    """Return the latest set of each Main and Signing group, and its last set before each change of holders.

    Deleted and retired groups are included, because they still have shares.
    """
    sets = ShareSet.objects.filter(group__vault=vault)
    latest = sets.values("group").annotate(latest=Max("pk")).values("latest")
    changed = sets.filter(group=OuterRef("group"), epoch=OuterRef("epoch") + 1).exclude(
        ceremony__request__type=RequestType.REFRESH
    )
    candidates = (sets.filter(pk__in=latest) | sets.filter(Exists(changed))).order_by("pk")
    return [share_set for share_set in candidates if parse_manifest(share_set.manifest).role != "recovery"]


def _find_missed_changes(vault: Vault, statement: policy_statement.SignedPolicyStatement) -> list[TssRequest]:
    """Return the governance changes from the first one that the node has not applied."""
    changes = proofs.load_governance_changes(vault.pk)
    for position, change in enumerate(changes):
        intent = parse_intent(change.intent)
        if intent.type == POLICY_CHANGE:
            missed = intent.policy_hash == statement.policy_hash
        else:
            missed = intent.not_before > statement.main_since
        if missed:
            return changes[position:]
    return []
