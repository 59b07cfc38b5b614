"""What the parts of an unlocked node have in common."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from signers.checks.request_checks import RequestChecks
from signers.checks.rules.local_policy import LocalPolicy
from signers.store.engine.encryption import DataKey
from signers.store.identity import NodeIdentity
from signers.store.store import NodeStore
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.held_keys import open_share
from signers.store.tables.shares import ShareRecord
from wire.codec.signed_record import SignedRecord
from wire.history.proofs import prove_statement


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

    def _sign_and_prove[T: SignedRecord](self, statement: T, share: ShareRecord) -> T:
        """Return a statement with this node's signature, and with the proof that it has the share (R43)."""
        # The share has its own copy of the certified statement, which `open_share` compares.
        certificate = parse_certificate(share.certificate)
        opened = open_share(share, self._identity.node_id, self._data_key, verified=certificate)
        signed = statement.signed_by(self._identity.sign)
        return replace(signed, proof=prove_statement(opened, signed))  # type: ignore[type-var] # a dataclass
