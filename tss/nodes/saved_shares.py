"""The relay of holders' statements that they have saved their shares, for which old shares wait (R26)."""

from collections.abc import Sequence
from itertools import islice, zip_longest

from django.db.models import Exists, OuterRef, Q, QuerySet

from tss.documents import parse_manifest
from tss.models import PolicyStatement, ShareSet
from vaults.errors import invalid
from vaults.models import Node, Vault
from wire.ceremonies.share_set_statement import SAVED, SignedSetStatement
from wire.codec.canonical_json import Json
from wire.node_api.node_api_limits import MAX_SAVED_STATEMENTS


def verify_statements(node: Node, vault: Vault, statements: Sequence[SignedSetStatement]) -> dict[str, Json]:
    """Return the statements about live sets by session id. Raises ServiceError 2006 for an invalid one.

    The node may be behind the database, or ahead of it, so another set is no error. Each new set is
    announced, and the node then repeats its statements.
    """
    live = {each.ceremony_id: each for each in _select_live_sets(vault)} if statements else {}
    verified: dict[str, Json] = {}
    for position, each in enumerate(statements):
        field, session_id = f"saved[{position}]", each.session_id.hex()
        if (each.state, each.node_id, each.vault_id) != (SAVED, node.pk, str(vault.pk)):
            raise invalid(field, "must be a `saved` statement by this node about this vault")
        if session_id in verified:
            raise invalid(field, "is about the same share set as an earlier statement")
        if (share_set := live.get(session_id)) is None:
            continue
        roster = parse_manifest(share_set.manifest)
        if (each.group_id, each.epoch) != (roster.group_id, roster.epoch) or node.pk not in roster.node_ids:
            raise invalid(field, "does not match a share of this node")
        if not each.verify(bytes.fromhex(node.signing_key)):
            raise invalid(f"{field}.signature", "is not a valid signature from this node")
        verified[session_id] = each.to_json()
    return verified


def load_for_ended_groups(node: Node, vault: Vault) -> dict[str, Json]:
    """Return the stored statements that the node no longer repeats, and that an offline node may need."""
    stored = (
        PolicyStatement.objects.filter(vault=vault, node=node).values_list("saved", flat=True).first() or {}
    )
    ended = _select_live_sets(vault).filter(ceremony__in=list(stored)).exclude(group__retired_at=None)
    return {key: stored[key] for key in ended.values_list("ceremony", flat=True)}


def list_statements(vault: Vault) -> list[Json]:
    """Return the statements about live sets. The nodes take turns, so that none can crowd out another."""
    by_node = _load_statements(vault).values()
    live = set(_select_live_sets(vault).values_list("ceremony", flat=True)) if by_node else set()
    turns = zip_longest(*([saved[key] for key in sorted(live & saved.keys())] for saved in by_node))
    return list(islice((each for turn in turns for each in turn if each), MAX_SAVED_STATEMENTS))


def list_awaited_nodes(vault: Vault, share_set: ShareSet) -> list[str]:
    """Return the nodes that have not saved their share, or none if enough have.

    A service signer is awaited only if the set has fewer than t people.
    """
    roster, saved = parse_manifest(share_set.manifest), _load_statements(vault)
    people = [card.node_id for card in roster.holders if card.kind != "service"]
    missing = [each for each in roster.node_ids if share_set.ceremony_id not in saved.get(each, ())]
    if len(people) >= roster.threshold:
        missing = [each for each in missing if each in people]
        return missing if len(people) - len(missing) < roster.threshold else []
    is_short = roster.participants - len(missing) < roster.threshold
    return [each for each in missing if is_short or each in people]


def _load_statements(vault: Vault) -> dict[str, dict[str, Json]]:
    rows = PolicyStatement.objects.filter(vault=vault).order_by("pk").values_list("node", "saved")
    return {node_id: saved for node_id, saved in rows if saved}


def _select_live_sets(vault: Vault) -> QuerySet[ShareSet]:
    """Select the latest set of each group. Nodes do not know that a group has been deleted."""
    later = ShareSet.objects.filter(group=OuterRef("group"), epoch__gt=OuterRef("epoch"))
    return ShareSet.objects.filter(Q(active=True) | ~Exists(later), group__vault=vault).defer("certificate")
