"""The endpoint that relays policy statements and delivers governance changes.

The coordinator only relays here: every node verifies the response against its own trust anchor.
"""

from collections.abc import Sequence
from typing import Any

from django.db import transaction
from django.db.models import Exists, OuterRef

from tss import history, proofs
from tss.documents import parse_intent, parse_manifest
from tss.models import PolicyStatement, RequestType, ShareSet
from tss.nodes import entries, erase_delivery, saved_shares
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from tss.nodes.held_vaults import require_held_vault
from tss.share_proofs import fit_to_node
from tss.sync import policy_updates, proof_cache
from vaults import services as vaults
from vaults.errors import invalid
from vaults.models import Node, Vault
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.codec.canonical_json import Json
from wire.intents.intent import POLICY_CHANGE, Intent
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
        items = fields.list("saved", max_length=policy_statement.MAX_GROUPS) if fields.has("saved") else ()
        saved = [SignedSetStatement.from_json(each, f"body.saved[{at}]") for at, each in enumerate(items)]
        history_page = fields.integer("history_page") if fields.has("history_page") else 0
    if statement.node_id != node.pk or not statement.verify(bytes.fromhex(node.signing_key)):
        raise invalid("statement.signature", "is not a valid signature from this node")
    vault = require_held_vault(node, statement.vault_id)
    _store_statements(node, vault, statement, saved)
    # The sets are read before the changes, so that no set is newer than the changes that the node gets.
    sets = _list_signing_sets(vault)
    missed = _find_missed_changes(vault, statement)
    page, sets = missed[:_MAX_CHANGES], sets if len(missed) <= _MAX_CHANGES else []
    known = {each.certificate_hash.hex() for each in statement.groups}
    tips = {
        *proofs.collect_certificate_hashes(parse_intent(each["intent"]) for each in page),
        *(each.certificate_hash for each in sets),
    }
    chain, dealings = proofs.load_set_proofs(vault.pk, tips, known, proof_cache.MAX_CERTIFICATES)
    other_statements = PolicyStatement.objects.filter(vault=vault, statement__isnull=False).exclude(node=node)
    response: dict[str, Any] = {
        "certificates": [proofs.to_base64(each) for each in chain],
        "decrees": [*page, *(each for each in dealings if each not in page)],
        "groups": [{"manifest": each.manifest, "certificate_hash": each.certificate_hash} for each in sets],
        "statements": list(other_statements.order_by("pk").values_list("statement", flat=True)),
    }
    if page and (erasures := erase_delivery.list_vault_erasures(node, vault)):
        response["erasures"] = erasures
    response |= entries.list_page(vault, history_page)
    if relayed := saved_shares.list_statements(vault):
        response["saved"] = fit_to_node(node, relayed)
    return response


def _store_statements(
    node: Node,
    vault: Vault,
    statement: policy_statement.SignedPolicyStatement,
    saved: Sequence[SignedSetStatement],
) -> None:
    def build_values() -> dict[str, Any]:
        kept = saved_shares.load_for_ended_groups(node, vault)
        verified = saved_shares.verify_statements(node, vault, saved)
        return {"statement": statement.to_json(), "saved": kept | verified or None}

    row = PolicyStatement.objects.filter(vault=vault, node=node)
    stored, values = row.values("statement", "saved"), build_values()
    # Each change makes all other nodes call, so most calls are repeats, which must not queue for the vault.
    # A statement that was left out needs the lock, because its set may be published at this moment.
    if all(each.session_id.hex() in (values["saved"] or ()) for each in saved) and stored.first() == values:
        # No announcement is lost: it holds this row's lock until its commit, and the response is read later.
        row.filter(has_news=True).update(has_news=False)
        return
    with transaction.atomic():
        vaults.lock_vault(vault)
        values = build_values()
        if stored.first() != values:
            policy_updates.announce_statements(vault.pk, sender=node.pk)
        PolicyStatement.objects.update_or_create(
            vault=vault, node=node, defaults={**values, "has_news": False}
        )


def _list_signing_sets(vault: Vault) -> list[ShareSet]:
    """Return the latest set of each Main and Signing group, and its last set before each change of holders.

    Deleted and retired groups are included, because they still have shares.
    """
    sets = ShareSet.objects.filter(group__vault=vault)
    # A restore may store the sets of a group in any order.
    later = sets.filter(group=OuterRef("group"), epoch__gt=OuterRef("epoch"))
    changed = sets.filter(group=OuterRef("group"), epoch=OuterRef("epoch") + 1).exclude(
        ceremony__request__type=RequestType.REFRESH
    )
    candidates = (sets.filter(~Exists(later)) | sets.filter(Exists(changed))).order_by("pk")
    return [share_set for share_set in candidates if parse_manifest(share_set.manifest).role != "recovery"]


def _find_missed_changes(
    vault: Vault, statement: policy_statement.SignedPolicyStatement
) -> list[dict[str, Any]]:
    """Return the changes from the first one that the node has not applied: a page, and one more if any."""
    # The vault's row was read before the node's announcement was cleared, so its tip may be outdated.
    tip = history.load_tip(vault.pk)
    chain = history.load_chain(vault.pk, tip, proofs.NOTHING_VERIFIED.changes_until)
    intents = [parse_intent(each["intent"]) for each in chain]
    first = next((at for at, each in enumerate(intents) if _is_missed(each, statement)), None)
    if first is None:
        return []
    # A statement does not show whether the node has these entries, and the missed one needs them.
    while first > 0 and _leaves_no_trace(intents[first - 1]):
        first -= 1
    return chain[first : first + _MAX_CHANGES + 1]


def _is_missed(intent: Intent, statement: policy_statement.SignedPolicyStatement) -> bool:
    if intent.type == POLICY_CHANGE:
        return intent.policy_hash == statement.policy_hash
    if _leaves_no_trace(intent):
        target = intent.target
        return any(
            each.group_id == target.group_id and each.epoch < target.epoch for each in statement.groups
        )
    return intent.not_before > statement.main_since


def _leaves_no_trace(intent: Intent) -> bool:
    """Return whether the governance entry changes neither the policy nor which group is the Main group."""
    return intent.source is None or proofs.is_in_place_recovery(intent)
