"""Verification of the API client that requested a signature (R35).

A request is not refused for lacking a valid signed request, because the coordinator could just as well have
left that out. It then has no verified requester, and matches only rules for any requester.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace

from chains.bitcoin.spend import BitcoinSpend
from signers.checks.payments.gap_fillers import has_only_empty_transactions, load_nonce_history
from signers.checks.payments.sweeps import explain_sweep_conflict
from signers.checks.rules.toml_file import text_list
from signers.errors import sanitize
from signers.store.store import NodeStore
from signers.store.tables.signed_requests import SignedRequestRecord
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec
from wire.intents.intent import MAX_LIFETIME_MS, Intent
from wire.signing.bitcoin_request import find_spend
from wire.signing.conflict_keys import conflict_keys, payload_conflict_keys
from wire.signing.signed_request import MAX_CREATION_DELAY_MS, hash_payments, verify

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
            is_complete=int(verified.is_complete),
            sweep_gas=verified.sweep_gas,
            is_cobo=int(verified.is_cobo),
        )
        if store.signed_requests.add(record, now):
            return
        # Otherwise the coordinator could undo a rejection or a cancellation with a copy of the intent.
        problem = "the signed request was already used for another intent"
    if stored is None or stored.problem != problem:
        store.signed_requests.add(SignedRequestRecord(digest, digest, now + MAX_LIFETIME_MS, problem), now)


def load_requester(store: NodeStore, intent: Intent, linked_keys: Iterable[str] = ()) -> VerifiedRequester:
    """Return the verified requester, unless this node has signed other payments for the same external id.

    `linked_keys` are the API keys that share their external ids with the requester.
    """
    record = store.signed_requests.get(intent.digest().hex())
    if record is None:
        return VerifiedRequester()
    if record.problem:
        return VerifiedRequester(problem=record.problem)
    bound = store.signed_requests.binding(record)
    if bound is None and record.first_expired:
        return VerifiedRequester(
            problem="the request replaces an expired request that this node did not sign"
        )
    # A client signs each retry anew, so the coordinator can collect spare signed requests for one payment.
    is_paid = bool(bound and bound.paid)
    linked = [] if is_paid else [replace(record, requester=key) for key in linked_keys]
    if not is_paid and any(
        fact.digest != record.digest
        for each in (record, *linked)
        for fact in store.facts.about(vetoed_id_subject(each))
    ):
        return VerifiedRequester(
            problem="a holder rejected the same payments or others under this `external_id`, or withdrew an"
            " approval of them. This node cannot tell a correction from the coordinator's attempt to undo"
            " that, so only a person can approve it; send a corrected payment with a new `external_id`"
        )
    # The coordinator chooses the nonce, so it could aim the cancellation of one transfer at another payment.
    if (
        bound is None
        and record.transfer_hash
        and has_only_empty_transactions(intent)
        and load_nonce_history(store, intent).has_payment
    ):
        return VerifiedRequester(
            problem="the request cancels a transfer that this node did not sign, with a nonce for which it"
            " signed another payment"
        )
    spend = find_spend(intent) if record.transfer_hash else None
    for binding in (bound, *map(store.signed_requests.binding, linked)):
        if binding is not None and binding.payments_hash != record.payments_hash:
            return VerifiedRequester(
                problem=f"this node already signed different payments or {'coins' if spend else 'nonces'} for"
                f" the same `external_id`, in request {binding.request_id}; check on the chain whether that"
                " request was paid"
            )
    if spend and not spend.has_payment and _cancels_other_coins(store, intent, is_paid=is_paid):
        return VerifiedRequester(
            problem="the cancellation spends a coin for which this node has signed another payment"
        )
    is_sweep = bool(record.sweep_gas)
    if is_sweep and (problem := explain_sweep_conflict(store, intent, record)):
        return VerifiedRequester(problem=problem)
    flags = bool(record.is_complete), is_sweep, bool(record.is_cobo), spend is not None
    return VerifiedRequester(record.requester, record.external_id, "", *flags)


def _cancels_other_coins(store: NodeStore, intent: Intent, *, is_paid: bool) -> bool:
    """Return whether a Bitcoin cancellation spends a coin that only another signed payment has used.

    `is_paid` means that this node has signed the transfer itself, with the cancellation's anchor. The coins
    of those attempts are exempt, because they may have been freed from an earlier transfer.
    """
    coins = [*conflict_keys(intent)]
    used, own = set[str](), {coins[0]}
    for record in store.signed_nonces.find_conflicting(coins, intent.digest().hex()):
        other = Intent.parse(record.intent.encode())
        for payload in other.decoded_payloads:
            if isinstance(payload, BitcoinSpend) and payload.has_payment:
                spent = [*payload_conflict_keys(other, payload)]
                used.update(spent)
                own.update(spent if spent[0] == coins[0] else ())
    # These are read last, so that a request which is being compacted meanwhile is not missed.
    used.update(use.key for use in store.signed_nonces.find_compacted(coins))
    return not (used - own if is_paid else used).isdisjoint(coins)


def vetoed_id_subject(record: SignedRequestRecord) -> str:
    """Return the subject of the fact that a request with this external id was vetoed.

    The payments are ignored, because the coordinator can supply their nonce, sender and even amount.
    """
    return f"vetoed external id {record.requester} {record.external_id}"


def bind_external_id(store: NodeStore, intent: Intent) -> None:
    """Bind the request's external id to its payments, before the first signature share leaves the node."""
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
    store.signed_requests.bind(record, intent.request_id, paid=paid)
