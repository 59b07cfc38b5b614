"""How an approved intent becomes the context of a ceremony.

Coordinator and nodes derive the same session id (R20).
"""

from collections.abc import Collection, Sequence
from itertools import combinations

from mpc.certificate import Certificate
from mpc.dealing_rules import Source
from mpc.import_rules import AnnouncedKey
from mpc.message_hash import hash_message
from mpc.session import Dealer, Participant, SessionContext, pair_setup_for
from mpc.signing import EXPORT as EXPORT_PROTOCOL
from mpc.signing import KEY_PROOF, SCHEMES, Item, SigningContext
from wire.batch import Batch
from wire.fields import WireError
from wire.intent import DECREE_TYPES, ERASE, EXPORT, IMPORT, KEY_GEN, Intent
from wire.manifest import Manifest

KEYGEN_PROTOCOL = "keygen/1"
RESHARE_PROTOCOL = "reshare/1"
IMPORT_PROTOCOL = "import/1"
# Those that make a share set (mpc.dealing).
DEALING_PROTOCOLS = (KEYGEN_PROTOCOL, RESHARE_PROTOCOL, IMPORT_PROTOCOL)
_PROTOCOLS = {KEY_GEN: KEYGEN_PROTOCOL, IMPORT: IMPORT_PROTOCOL, EXPORT: EXPORT_PROTOCOL, ERASE: KEY_PROOF}
MAX_ATTEMPTS = 5  # R20
# What each node would draw for more goes to waste too often.
_MAX_EARLY_ITEMS, _MAX_EARLY_SIGNERS = 4, 3


def protocols_of(type: str, batch: Batch | None = None) -> tuple[str, ...]:
    """The protocols that a request may run, the newest first; "" for none. batch: what a Sign request signs.

    Nodes take any of them. The site takes one that all who are asked know (tss.builders.software).
    """
    if type in DECREE_TYPES:
        return ("",)
    if batch is not None:
        return batch.protocols
    return (_PROTOCOLS.get(type, RESHARE_PROTOCOL),)


def choose_dealers(intent: Intent, willing: Collection[str]) -> tuple[str, ...]:
    """The first t eligible source holders that are willing; fewer when there are not enough (R21)."""
    if intent.source is None:
        return ()
    return tuple(node_id for node_id in intent.eligible if node_id in willing)[: intent.source.threshold]


def early_signers(intent: Intent) -> tuple[tuple[str, ...], ...]:
    """Who may have begun to sign with their approvals: the node ids of each session that nodes prepare.

    It is not known before who approves first, so there is one for each t of the first t + 1 eligible holders.
    For ECDSA that would cost more than it saves, unless there are no more than t.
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
    """The context of attempt 0..5 of a Sign, an Export or an Erase; signers: node ids of the source holders
    that take part.

    Messages are hashed here, by whoever derives the context (R18). Raises WireError for a signer that is no
    source holder; InvalidParameters.
    """
    if intent.source is None:
        raise WireError("intent.source", "is missing")
    strangers = set(signers) - set(source_manifest.node_ids)
    if strangers:
        raise WireError("dealers", f"{min(strangers)} is no holder of the source group")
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
        items=_items(intent),
    )


def _items(intent: Intent) -> tuple[Item, ...]:
    if intent.export is not None:
        return (Item(intent.export.key),)
    if intent.type == ERASE:
        return (Item(intent.digest()),)
    if intent.sign is None:
        raise WireError("intent.sign", "is missing")
    return items_of(intent.sign)


def items_of(batch: Batch) -> tuple[Item, ...]:
    """What the signing protocol gets of a batch."""
    return tuple(Item(hash_message(batch.hash, item.message), item.path, item.tweaks) for item in batch.items)


def session_context(
    intent: Intent,
    manifest: Manifest,
    source_manifest: Manifest | None,
    attempt: int,
    dealers: Sequence[str] = (),
) -> SessionContext:
    """The context of attempt 1..5.

    dealers: node ids of the source holders that deal, in any order; none for KeyGen, where everybody does,
    and Import, whose dealer the intent names. Participants are the holders of the target manifest in order,
    then the dealers that are not among them. Raises WireError for a dealer that is no source holder;
    InvalidParameters.
    """
    target_ids = manifest.node_ids
    source_cards = []
    for node_id in dealers:
        try:
            if source_manifest is None:
                raise KeyError(node_id)
            source_cards.append((source_manifest.index_of(node_id), source_manifest.card_of(node_id)))
        except KeyError:
            raise WireError("dealers", f"{node_id} is no holder of the source group") from None
    source_cards.sort(key=lambda entry: entry[0])
    pure = [card for _, card in source_cards if card.node_id not in target_ids]
    cards = [*manifest.holders, *pure]
    position = {card.node_id: index for index, card in enumerate(cards, start=1)}
    sources = [(card.node_id, index) for index, card in source_cards]
    if intent.importer is not None:
        if intent.importer.node_id not in target_ids:
            raise WireError("import.node_id", "is no holder of the target group")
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
        pure_dealers=len(pure),
        pair_setup=pair_setup_for(intent.curves, len(manifest.holders)),
    )


def dealing_source(intent: Intent, source: Certificate | None) -> Source:
    """What the dealing of this request starts from. source: the certificate of the set that deals, if any."""
    if intent.importer is not None:
        return tuple(AnnouncedKey(key.curve, key.root_key, key.chain_code) for key in intent.expected)
    return source.statement if source else None
