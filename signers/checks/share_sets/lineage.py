"""Whether one certified share set is a successor of another in the same group."""

from mpc.certificate import Certificate
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.shares import FINAL, ShareRecord


def descends(store: NodeStore, data_key: DataKey, certificate: Certificate, ancestor_hash: bytes) -> bool:
    """Return whether a set is the set with this hash, or follows from it by Refreshes and Reshares alone.

    A path through another group would let that group's former holders invent a successor.
    """
    while certificate.hash() != ancestor_hash:
        source = store.anchors.certificate(certificate.statement.context.previous_certificate_hash, data_key)
        if source is None or not is_in_place(source, certificate):
            return False
        certificate = source
    return True


def may_replace(store: NodeStore, data_key: DataKey, certificate: Certificate, share: ShareRecord) -> bool:
    """Return whether a set can end a share of its group's id. A Recovery share needs its own successor.

    Former Main holders could otherwise make that id the Main group's, and then retire it.
    """
    if share.role != "recovery" or share.state != FINAL:
        return True
    return descends(store, data_key, certificate, parse_certificate(share.certificate).hash())


def is_recovery(source: Certificate, dealt: Certificate) -> bool:
    return (source.statement.context.role, dealt.statement.context.role) == ("recovery", "main")


def is_in_place(source: Certificate, dealt: Certificate) -> bool:
    return dealt.statement.context.epoch == source.statement.context.epoch + 1 and not is_recovery(
        source, dealt
    )
