"""Nodes of the previous release beside those that give and demand share proofs with statements (R43)."""

from collections.abc import Iterable

from vaults.models import Node
from wire.codec.canonical_json import Json
from wire.history.proofs import STATEMENT_PROOFS_SINCE
from wire.software_version import parse_version


def gives_proofs(software: str) -> bool:
    return parse_version(software) >= parse_version(STATEMENT_PROOFS_SINCE)


def needs_proved_approvals(signers: Iterable[Node], threshold: int) -> bool:
    """Return whether every quorum of a group has a node that counts no Main holder without a share proof."""
    return sum(not gives_proofs(each.software) for each in signers) < threshold


def fit_to_node(node: Node, statements: Iterable[Json]) -> list[Json]:
    """Return statements as the node can parse them. Their signatures do not cover their proofs."""
    if gives_proofs(node.software):
        return list(statements)
    return [
        {name: value for name, value in each.items() if name != "proof"} if isinstance(each, dict) else each
        for each in statements
    ]
