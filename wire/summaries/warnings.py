"""The warnings that approvers see for each type of request."""

from collections.abc import Iterable
from itertools import chain

from wire.intent import ERASE, EXPORT, IMPORT, POLICY_CHANGE, SIGN
from wire.summaries import transaction_expiry
from wire.summaries.changes import erases_last_recovery
from wire.summaries.documents import ParsedDocuments
from wire.summaries.effects import effect_warnings


def _erase_warnings(documents: ParsedDocuments) -> Iterable[str]:
    if erases_last_recovery(documents.intent):
        yield (
            "This is the LAST Recovery group. If the Main group loses too many holders afterwards, nobody can"
            " recover it. Create another Recovery group first."
        )
    enough = documents.manifest.participants - documents.manifest.threshold + 1
    yield (
        f"An Erase cannot be undone. The shares are worthless once {enough} of the group's holders have"
        " erased theirs, and have destroyed the backups that contain them (R28)."
    )


def request_warnings(documents: ParsedDocuments) -> Iterable[str]:
    """Yield the warnings that approvers should consider before they approve the request."""
    intent, manifest = documents.intent, documents.manifest
    if intent.type == ERASE:
        yield from _erase_warnings(documents)
        return
    if intent.type == EXPORT:
        yield "This cannot be taken back, and the key is marked as exported for ever."
        yield "Whoever has one private key below the root and the root extended public key has it all (R19)."
    if intent.type == POLICY_CHANGE:
        yield "This lifts every freeze that is older than this request, even one that is not known here."
    if intent.type == IMPORT:
        yield "Whoever had the whole private key before still has it. New shares do not change that."
    yield from effect_warnings(chain.from_iterable(each.effects for each in intent.decoded_payloads))
    if intent.sign:
        yield from transaction_expiry.expiry_notes(intent.sign)
    if intent.type not in (POLICY_CHANGE, SIGN, EXPORT) and intent.operators_needed < 2:
        yield "ONE operator alone could use the key afterwards (R29)."
    if manifest.count_service_signers() > 0 and manifest.threshold - manifest.count_service_signers() < 2:
        yield "With the service's own signers one single holder could use the key afterwards (R1)."
    if intent.overlap_accepted:
        yield "The Recovery holders are nearly those of Main; the requester says that this is meant (R29)."
    if intent.replaces:
        yield "A replaced node never comes back. Its other shares stay of use until changed too (R28)."
    if intent.retires:
        old = documents.current_roster or (manifest if intent.replaces else None)
        enough = f"{old.participants - old.threshold + 1}" if old else "n - t + 1"
        yield f"An old share is worthless only once {enough} of the old holders have erased theirs (R28)."
