"""Verification of the API client that requested a signature (R35).

A request is not refused for lacking a valid signed request, because the coordinator could just as well have
left that out. It then has no verified requester, and matches only rules for any requester.
"""

import re
from dataclasses import dataclass

from signers.checks.payments.gap_fillers import has_only_empty_transactions
from signers.checks.rules.toml_file import text_list
from signers.errors import sanitize
from signers.store.store import NodeStore
from signers.store.tables.signed_requests import SignedRequestRecord
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec
from wire.intents.intent import MAX_LIFETIME_MS, Intent
from wire.signing.bitcoin_request import find_spend
from wire.signing.signed_request import MAX_CREATION_DELAY_MS, NO_AMOUNT, hash_payments, verify

_API_KEY = re.compile(r"[0-9a-f]{64}|0[23][0-9a-f]{64}")
_MAX_PROBLEM = 300


@dataclass(frozen=True)
class VerifiedRequester:
    """The API public key (hex) and external id of a verified requester, or the reason why there is none."""

    api_key: str = ""
    external_id: str = ""
    problem: str = "no API client signed the request with an `external_id`"
    is_complete: bool = False
    is_sweep: bool = False
    is_cobo: bool = False
    is_bitcoin_transfer: bool = False

    def __str__(self) -> str:
        if self.api_key:
            return f"API key {self.api_key}, external_id {self.external_id}"
        return f"no requester: {self.problem}"


def api_keys_codec() -> Codec:
    """Return the codec for a list of API public keys in any letter case. "*" means any requester."""

    def read(fields: FieldReader, name: str) -> tuple[str, ...]:
        keys = tuple(entry.strip().lower().removeprefix("0x") for entry in text_list().read(fields, name))
        for position, key in enumerate(keys):
            if key != "*" and not _API_KEY.fullmatch(key):
                # The value is not repeated: it could be a secret key that was pasted by mistake.
                raise WireError(
                    f"{fields.path(name)}[{position}]",
                    'must be "*" or the public key of an API key, which has 64 or 66 hex digits',
                )
        return keys

    return Codec(read, list)


def check_signed_request(store: NodeStore, intent: Intent, text: str, policy: str) -> None:
    """Verify the API client's signed request that came with an intent, and store the result.

    `policy` is the text of the vault policy. An invalid signed request raises nothing. The first valid result
    for an intent is never replaced.
    """
    if not text:
        return
    digest, now = intent.digest().hex(), store.now()
    stored = store.signed_requests.get(digest)
    if stored is not None and not stored.problem:
        return
    try:
        verified = verify(text, intent, policy, store.attachments.loader)
    except WireError as error:
        problem = sanitize(f"the signed request is not valid for this intent: {error}", _MAX_PROBLEM)
    else:
        needs_0_7 = bool(verified.output_ids) or verified.transfer_hash.startswith(NO_AMOUNT)
        record = SignedRequestRecord(
            digest=digest,
            message_hash=verified.message_hash,
            keep_until=max(verified.signed_at + MAX_CREATION_DELAY_MS, intent.not_before) + MAX_LIFETIME_MS,
            requester=verified.requester,
            external_id=verified.external_id,
            payments_hash=verified.payments_hash,
            first_expired=int(
                verified.signed_at - verified.first_signed_at > intent.expires - intent.not_before
            ),
            transfer_hash=verified.transfer_hash,
            is_complete=int(verified.is_complete and not needs_0_7),
            is_complete_0_7=int(verified.is_complete and needs_0_7),
            sweep_gas=verified.sweep_gas,
            is_cobo=int(verified.is_cobo),
            first_signed_at=verified.first_signed_at,
            output_ids="\n".join(verified.output_ids),
        )
        if store.signed_requests.add(record, now):
            return
        # Otherwise the coordinator could undo a rejection or a cancellation with a copy of the intent.
        problem = "the signed request was already used for another intent"
    if stored is None or stored.problem != problem:
        store.signed_requests.add(SignedRequestRecord(digest, digest, now + MAX_LIFETIME_MS, problem), now)


def vetoed_id_subject(record: SignedRequestRecord) -> str:
    """Return the subject of the fact that a request with this external id was vetoed.

    The payments are ignored, because the coordinator can supply their nonce, sender and even amount.
    """
    return f"vetoed external id {record.requester} {record.external_id}"


def bind_external_id(store: NodeStore, intent: Intent) -> None:
    """Bind the request's external ids to its payments, before the first signature share leaves the node."""
    record = store.signed_requests.get(intent.digest().hex())
    if record is None or record.problem:
        return
    # A cancellation carries the hash of the payments that it cancels. A sweep carries the hash of its terms,
    # and so never counts as paid: a veto also stops a sweep that has begun.
    if record.transfer_hash:
        spend = find_spend(intent)
        paid = spend.has_payment if spend else not has_only_empty_transactions(intent)
    else:
        paid = hash_payments(intent) == record.payments_hash
    for each in record.split():
        store.signed_requests.bind(each, intent.request_id, paid=paid)
