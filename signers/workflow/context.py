"""What the parts of an unlocked node have in common."""

from collections.abc import Callable
from dataclasses import dataclass

from signers.checks.request_checks import RequestChecks
from signers.checks.rules.local_policy import LocalPolicy
from signers.store.engine.encryption import DataKey
from signers.store.identity import NodeIdentity
from signers.store.store import NodeStore


@dataclass(frozen=True, repr=False)
class NodeContext:
    """An unlocked node's store, keys and checks. `load_rules` reads the node's rules afresh on each call."""

    store: NodeStore
    identity: NodeIdentity
    data_key: DataKey
    checks: RequestChecks
    load_rules: Callable[[], LocalPolicy]


class NodePart:
    """The base of the parts of `SignerNode`. A part's constructor names only the other parts that it uses."""

    def __init__(self, node: NodeContext) -> None:
        self._store = node.store
        self._identity = node.identity
        self._data_key = node.data_key
        self._checks = node.checks
        self._load_rules = node.load_rules
