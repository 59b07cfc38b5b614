"""The warnings that approvers see for each type of request."""

from collections.abc import Iterable

from mpc.session import MAX_PAIRED
from wire.intents.intent import ERASE, EXPORT, IMPORT, POLICY_CHANGE, SIGN, Intent
from wire.summaries import transaction_expiry
from wire.summaries.changes import erases_last_recovery
from wire.summaries.documents import ParsedDocuments
from wire.summaries.effects import effect_warnings


def _erase_warnings(documents: ParsedDocuments) -> Iterable[str]:
    if erases_last_recovery(documents.intent):
        yield (
            "This is the LAST Recovery group. If the Main group later loses too many holders, it cannot be"
            " recovered. Create another Recovery group first."
        )
    enough = documents.manifest.participants - documents.manifest.threshold + 1
    yield (
        f"Erasing shares cannot be undone. The shares become unusable once {enough} of the group's holders"
        " have erased their shares and destroyed the backups that contain them."
    )


def loss_warnings(documents: ParsedDocuments) -> list[str]:
    """Return the warnings about a request that may lose funds."""
    effects = [effect for payload in documents.intent.decoded_payloads for effect in payload.effects]
    return effect_warnings(effects, documents.book) if effects else []


def warn_of_large_group(intent: Intent) -> Iterable[str]:
    """Yield a warning if the request gives shares, or the Main role, to a group that cannot sign ECDSA."""
    group = intent.target
    if (
        (intent.makes_shares or intent.original_main)
        and group.role != "recovery"
        and group.participants > MAX_PAIRED
    ):
        yield (
            f"A group of more than {MAX_PAIRED} holders cannot sign ECDSA, which Ethereum and most other"
            " networks use. Only a smaller Signing group could pay there."
        )


def request_warnings(documents: ParsedDocuments) -> Iterable[str]:
    """Yield the warnings that approvers should consider before they approve the request."""
    intent, manifest = documents.intent, documents.manifest
    if intent.type == ERASE:
        yield from _erase_warnings(documents)
        return
    if intent.type == EXPORT:
        yield "An export cannot be undone, and the key is permanently marked as exported."
        yield (
            "Anyone who has one derived private key and the root extended public key can compute the root"
            " private key and all keys derived from it."
        )
    if intent.type == POLICY_CHANGE and not intent.names_freezes:
        yield (
            "This request lifts every freeze that is older than the request, including any freeze that is"
            " not shown here."
        )
    if intent.type == IMPORT:
        yield (
            "Anyone who had the complete private key before the import can still use it. New shares do not"
            " change that."
        )
    yield from loss_warnings(documents)
    yield from warn_of_large_group(intent)
    if intent.gas_for:
        yield (
            "These payments are marked as gas for the vault's own addresses. A customer could be credited for"
            " what arrives there, so check that the amounts are small."
        )
    if intent.sign:
        yield from transaction_expiry.expiry_notes(intent.sign)
    if intent.type not in (POLICY_CHANGE, SIGN, EXPORT):
        services = manifest.count_service_signers()
        if intent.operators_needed < 2:
            yield "After this request, ONE node operator could use the key alone."
        if services > 0 and manifest.threshold - services < 2:
            yield "After this request, a single holder could use the key together with the service signers."
    if intent.overlap_accepted:
        yield (
            "The Recovery group has nearly the same holders as the Main group. The requester states that"
            " this is intended."
        )
    if intent.replaces:
        yield (
            "A replaced node can never rejoin. It also loses its vote in the vault's other groups, but keeps"
            " its shares there until those groups are changed too."
        )
    if intent.retires:
        old = documents.current_roster or (manifest if intent.replaces else None)
        if old:
            enough = old.participants - old.threshold + 1
            yield f"The old shares stay usable until {enough} of the old holders have erased their shares."
        else:
            yield (
                "The old shares stay usable until so many of the old holders have erased their shares that"
                " fewer than the old threshold remain."
            )
