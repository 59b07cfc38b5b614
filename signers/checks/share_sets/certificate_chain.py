"""Verification of the certificate chain from a request's share sets to the trust anchor (R3, R6, R25)."""

from collections.abc import Collection, Iterable

from mpc.certificate import Certificate
from mpc.errors import MPCError
from mpc.succession import verify_path
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.tables.anchors import AnchorRecord, AnchorStore, NewestSet, holders_of
from wire.holders.manifest import Manifest
from wire.intents.intent import ExpectedKey, GroupReference, Intent
from wire.trust_anchor import TrustAnchor


def require_anchor(anchors: AnchorStore, intent: Intent, data_key: DataKey) -> AnchorRecord:
    """Return the stored trust anchor of the intent's vault, after checking that the intent agrees with it.

    Raises RefusalError: no_anchor, organisation_mismatch, key_mismatch.
    """
    record = anchors.get(intent.vault_id, data_key)
    if record is None:
        raise RefusalError(
            "no_anchor",
            f"this node has no trust anchor for vault {intent.vault_id}: run `anchor join {intent.vault_id}`"
            " on the node, and compare the vault's fingerprint with one of its holders",
        )
    anchor = record.anchor
    if intent.organisation_id != anchor.organisation_id:
        raise RefusalError(
            "organisation_mismatch",
            "the vault's trust anchor names a different organisation than the request",
        )
    if intent.expected != anchor.root_keys:
        raise RefusalError(
            "key_mismatch",
            "the request names different root keys or chain codes than the vault's trust anchor",
        )
    return record


def parse_certificates(offered: Iterable[bytes]) -> list[Certificate]:
    """Parse encoded certificates without verifying them, and skip the malformed ones."""
    certificates = []
    for data in offered:
        try:
            certificates.append(Certificate.parse(data))
        except MPCError:
            continue
    return certificates


class CertificateVerifier:
    """A verifier of one vault's certificates.

    It builds a chain to the trust anchor from the certificates that the node already trusts and from the
    untrusted certificates in `offered`.
    """

    def __init__(
        self,
        anchors: AnchorStore,
        data_key: DataKey,
        anchor: TrustAnchor,
        offered: Iterable[Certificate] = (),
    ) -> None:
        self._anchors = anchors
        self._data_key = data_key
        self._anchor = anchor
        self._offered = {certificate.hash(): certificate for certificate in offered}

    def verify(self, certificate_hash: bytes, code: str) -> Certificate:
        """Return the certificate with this hash, verified back to the trust anchor.

        All certificates on the verified path are stored as trusted. Raises RefusalError with `code` if there
        is no valid path.
        """
        known = self._load_trusted(certificate_hash)
        if known is not None:
            return known
        try:
            path = verify_path(*self._collect_path(certificate_hash))
        except MPCError as error:
            raise RefusalError(
                code,
                f"certificate {certificate_hash.hex()} cannot be verified against this node's trust anchor:"
                f" {error}",
            ) from None
        self._check_keys(path[0], code)
        for certificate in path:
            self._anchors.trust(certificate, self._anchor.vault_id, self._data_key)
        return path[0]

    def _load_trusted(self, certificate_hash: bytes) -> Certificate | None:
        # Anybody can make a second vault that claims the same root keys, so its certificates prove nothing.
        return self._anchors.certificate(certificate_hash, self._data_key, self._anchor.vault_id)

    def _check_keys(self, certificate: Certificate, code: str) -> None:
        """Refuse a certificate whose root keys or chain codes differ from those of the trust anchor."""
        if ExpectedKey.of(certificate.statement) != self._anchor.root_keys:
            raise RefusalError(
                code, "the certificate has different root keys or chain codes than the vault's trust anchor"
            )

    def _collect_path(self, tip: bytes) -> tuple[dict[bytes, Certificate], bytes, frozenset[bytes]]:
        """Return the arguments for `verify_path`: the certificates from `tip` back to the first trusted one,
        `tip` itself, and the hash of that trusted certificate, if one was reached.
        """
        chain: dict[bytes, Certificate] = {}
        next_hash = tip
        while next_hash not in chain:
            trusted = self._load_trusted(next_hash)
            certificate = trusted or self._offered.get(next_hash)
            if certificate is None:
                break
            chain[next_hash] = certificate
            if trusted is not None or next_hash == self._anchor.certificate_hash:
                return chain, tip, frozenset({next_hash})
            next_hash = certificate.statement.context.previous_certificate_hash
        return chain, tip, frozenset()


def check_source(source: GroupReference, manifest: Manifest, certificate: Certificate) -> None:
    """Check that `certificate` describes the source share set that the intent names, and the holders in
    `manifest`.

    Source holders need no pin on this node (R5), because the certificate, which was verified back to the
    trust anchor, contains their keys. Raises RefusalError source_mismatch.
    """
    context = certificate.statement.context
    pairs = (
        ("role", source.role, context.role),
        ("threshold", source.threshold, context.threshold),
        ("participants", source.participants, context.receivers),
        ("epoch", source.epoch, context.epoch),
        ("manifest", source.manifest_hash.hex(), context.manifest_hash.hex()),
    )
    for name, named, certified in pairs:
        if named != certified:
            raise RefusalError(
                "source_mismatch",
                f"the source group does not match its certificate in `{name}`: the request has {named}, but"
                f" the certificate has {certified}",
            )
    if holders_of(certificate) != {card.node_id: card.signing_key for card in manifest.holders}:
        raise RefusalError("source_mismatch", "the source group's roster does not match its certificate")


def check_newest(
    anchors: AnchorStore,
    vault_id: str,
    reference: GroupReference,
    epoch: int,
    side: str,
    *,
    retired_too: bool = False,
    hearsay: Collection[bytes] = (),
) -> None:
    """Refuse a share set that was replaced or retired, because it may neither deal nor vote.

    `epoch` is the epoch of the set that `reference` names, or 0 if it names none. `side` is "source" or
    "target". With `retired_too` a retired set is accepted, as the target of an Erase. Raises RefusalError
    with the code `side` followed by `_superseded` or `_retired`.
    """
    group_id, named = reference.group_id, NewestSet(epoch, reference.certificate_hash)
    newest = anchors.newest(group_id)
    if (
        newest is not None
        and newest != named
        and newest.epoch >= epoch
        and newest.certificate_hash not in hearsay
    ):
        raise RefusalError(
            f"{side}_superseded",
            f"the request uses outdated shares: this node has a certificate for epoch {newest.epoch} of"
            f" group {group_id}",
        )
    if epoch and not retired_too and anchors.is_retired(vault_id, group_id, epoch):
        raise RefusalError(
            f"{side}_retired", f"the shares of group {group_id} were retired and can no longer be used"
        )
