"""Derivation of a ceremony's protocol context from an approved intent.

The coordinator and the nodes derive the same session id from it (R20).
"""

from collections.abc import Collection, Sequence
from itertools import combinations

from mpc.certificate import Certificate
from mpc.dealing_rules import Source
from mpc.import_rules import AnnouncedKey
from mpc.message_hash import hash_message
from mpc.session import Dealer, Participant, SessionContext, pair_setup_for
from mpc.signing import EXPORT as EXPORT_PROTOCOL
from mpc.signing import KEY_PROOF, SCHEMES, SigningContext, SigningItem
from wire.codec.fields import WireError
from wire.holders.manifest import Manifest
from wire.intents.intent import ERASE, EXPORT, GOVERNANCE_TYPES, IMPORT, KEY_GEN, Intent
from wire.intents.sign_batch import SignBatch

KEYGEN_PROTOCOL = "keygen/1"
RESHARE_PROTOCOL = "reshare/1"
IMPORT_PROTOCOL = "import/1"
# The protocols that create a share set (`mpc.dealing`).
DEALING_PROTOCOLS = (KEYGEN_PROTOCOL, RESHARE_PROTOCOL, IMPORT_PROTOCOL)
_PROTOCOLS = {KEY_GEN: KEYGEN_PROTOCOL, IMPORT: IMPORT_PROTOCOL, EXPORT: EXPORT_PROTOCOL, ERASE: KEY_PROOF}
MAX_ATTEMPTS = 5  # R20
# Above these limits, too much of the nodes' early preparation would be wasted.
_MAX_EARLY_ITEMS, _MAX_EARLY_SIGNERS = 4, 3


def protocol_for(type: str, batch: SignBatch | None = None) -> str:
    """Return the protocol that a request runs, or "" if it runs none. `batch` is that of a Sign request."""
    if type in GOVERNANCE_TYPES:
        return ""
    return _PROTOCOLS.get(type, RESHARE_PROTOCOL) if batch is None else batch.protocol


def choose_dealers(intent: Intent, willing: Collection[str]) -> tuple[str, ...]:
    """Return the first t eligible source holders that are `willing`, or fewer if too few are (R21)."""
    if intent.source is None:
        return ()
    return tuple(node_id for node_id in intent.eligible if node_id in willing)[: intent.source.threshold]


def early_signer_sets(intent: Intent) -> tuple[tuple[str, ...], ...]:
    """Return the sets of signers whose first round nodes may send together with their approvals.

    Nobody knows in advance who approves first, so there is one set for each choice of t holders among the
    first t + 1 eligible holders. For ECDSA this would cost more than it saves, unless only t holders are
    eligible.
    """
    source, scheme = intent.source, SCHEMES.get(intent.protocol)
    if source is None or intent.sign is None or scheme is None or not scheme.early:
        return ()
    if len(intent.sign.items) > _MAX_EARLY_ITEMS or source.threshold > _MAX_EARLY_SIGNERS:
        return ()
    if scheme.paired and len(intent.eligible) > source.threshold:
        return ()
    return tuple(combinations(intent.eligible[: source.threshold + 1], source.threshold))


def signing_context(
    intent: Intent, source_manifest: Manifest, attempt: int, signers: Collection[str]
) -> SigningContext:
    """Return the protocol context for attempt 0 to 5 of a Sign, an Export or an Erase.

    `signers` are the node ids of the source holders that take part. Every party that derives the context
    hashes the messages itself (R18). Raises `WireError` if a signer is not a source holder or the
    protocol is unknown, and `InvalidParameters` if the context is invalid.
    """
    if intent.source is None:
        raise WireError("intent.source", "is missing")
    if intent.sign is not None and intent.protocol != intent.sign.protocol:
        raise WireError("intent.protocol", "is not the protocol that this release runs for the request")
    unknown_ids = set(signers) - set(source_manifest.node_ids)
    if unknown_ids:
        raise WireError("dealers", f"{min(unknown_ids)} is not a holder of the source group")
    return SigningContext(
        domain=intent.domain,
        protocol=intent.protocol,
        digest=intent.digest(),
        attempt=attempt,
        certificate_hash=intent.source.certificate_hash,
        signers=tuple(
            Participant(index=index, node_id=card.node_id, verify_key=card.signing_key)
            for index, card in enumerate(source_manifest.holders, start=1)
            if card.node_id in signers
        ),
        items=_signing_items(intent),
    )


def _signing_items(intent: Intent) -> tuple[SigningItem, ...]:
    """Return the protocol's input: an Export's recipient key, an Erase's digest, or a Sign's messages."""
    if intent.export is not None:
        return (SigningItem(intent.export.key),)
    if intent.type == ERASE:
        return (SigningItem(intent.digest()),)
    if intent.sign is None:
        raise WireError("intent.sign", "is missing")
    return hash_batch_items(intent.sign)


def hash_batch_items(batch: SignBatch) -> tuple[SigningItem, ...]:
    """Hash the messages of a batch, and return them as inputs of the signing protocol."""
    return tuple(
        SigningItem(hash_message(batch.hash, item.message), item.path, item.tweaks) for item in batch.items
    )


def session_context(
    intent: Intent,
    manifest: Manifest,
    source_manifest: Manifest | None,
    attempt: int,
    dealers: Sequence[str] = (),
) -> SessionContext:
    """Return the protocol context for attempt 1 to 5 of a request that creates a share set.

    `dealers` are the node ids of the source holders that deal, in any order. It is empty for KeyGen, in which
    everybody deals, and for Import, whose intent names the dealer. The participants are the target holders in
    manifest order, followed by the dealers that are not among them. Raises `WireError` if a dealer is not a
    source holder, and `InvalidParameters` if the context is invalid.
    """
    target_ids = manifest.node_ids
    source_cards = []
    for node_id in dealers:
        try:
            if source_manifest is None:
                raise KeyError(node_id)
            source_cards.append((source_manifest.index_of(node_id), source_manifest.card_of(node_id)))
        except KeyError:
            raise WireError("dealers", f"{node_id} is not a holder of the source group") from None
    source_cards.sort(key=lambda entry: entry[0])
    pure_dealers = [card for _, card in source_cards if card.node_id not in target_ids]
    cards = [*manifest.holders, *pure_dealers]
    position = {card.node_id: index for index, card in enumerate(cards, start=1)}
    sources = [(card.node_id, index) for index, card in source_cards]
    if intent.importer is not None:
        if intent.importer.node_id not in target_ids:
            raise WireError("import.node_id", "is not a holder of the target group")
        sources = [(intent.importer.node_id, 0)]
    return SessionContext(
        domain=intent.domain,
        protocol=intent.protocol,
        digest=intent.digest(),
        attempt=attempt,
        role=manifest.role,
        epoch=manifest.epoch,
        manifest_hash=manifest.hash(),
        previous_certificate_hash=intent.source.certificate_hash if intent.source else b"",
        threshold=manifest.threshold,
        participants=tuple(
            Participant(index=index, node_id=card.node_id, verify_key=card.signing_key)
            for index, card in enumerate(cards, start=1)
        ),
        curves=intent.curves,
        dealers=tuple(Dealer(position[node_id], index) for node_id, index in sources),
        pure_dealers=len(pure_dealers),
        pair_setup=pair_setup_for(intent.curves, len(manifest.holders)),
    )


def dealing_source(intent: Intent, source: Certificate | None) -> Source:
    """Return the public key material from which the request's new shares are dealt.

    For an Import these are the announced keys. Otherwise it is the statement of `source`, the certificate of
    the dealing share set, or None if there is no such set.
    """
    if intent.importer is not None:
        return tuple(AnnouncedKey(key.curve, key.root_key, key.chain_code) for key in intent.expected)
    return source.statement if source else None
