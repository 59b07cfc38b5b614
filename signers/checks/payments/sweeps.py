"""What this node has signed for each sweep, and the gas that each address has received (R35).

One signed request backs all intents of a sweep, so these records keep the coordinator from using it twice.
"""

import json
from collections.abc import Iterator

from chains.decoders.evm_contracts import native_coin
from chains.evm_networks import evm_chain
from signers.store.store import NodeStore
from signers.store.tables.facts import Fact
from signers.store.tables.signed_requests import SignedRequestRecord
from signers.store.tables.spending import DAY_MS, SignedPayment
from wire.intents.intent import MAX_LIFETIME_MS, Intent
from wire.signing.own_addresses import list_own_moves
from wire.signing.signed_request import MAX_SWEEP_DELAY_MS

# A sweep's last intent has expired by then. Afterwards only the binding of its external id remains.
_SWEEP_MEMORY_MS = MAX_SWEEP_DELAY_MS + MAX_LIFETIME_MS


def load_daily_gas(store: NodeStore, intent: Intent, now: int) -> list[list[SignedPayment]]:
    """Return, for each address that the intent tops up, that top-up and those of the last 24 hours."""
    return [
        [_parse_top_up(each) for each in (value, *(fact.value for fact in store.facts.about(subject, now)))]
        for subject, value in _list_top_ups(intent)
    ]


def record_signed(store: NodeStore, intent: Intent) -> None:
    """Record the intent's top-ups and its part of a sweep, before a signature share leaves the node."""
    digest, now = intent.digest().hex(), store.now()
    for subject, value in _list_top_ups(intent):
        store.facts.add(Fact(subject, digest, intent.request_id, now, value, now + DAY_MS))
    if (record := store.signed_requests.get(digest)) and record.sweep_gas:
        steps, until = json.dumps(list(list_steps(intent))), now + _SWEEP_MEMORY_MS
        store.facts.add(Fact(sweep_subject(record), digest, intent.request_id, now, steps, until))


def sweep_subject(record: SignedRequestRecord) -> str:
    return f"sweep {record.requester} {record.external_id}"


def list_steps(intent: Intent) -> Iterator[tuple[str, int, int]]:
    """Yield what each transaction does, its nonce, and the most that it takes from the gas address."""
    for move in list_own_moves(intent):
        sent = move.transaction
        if intent.gas_for:
            yield f"fund 0x{move.recipient.hex()}", sent.nonce, move.amount + sent.gas * sent.gas_price
        else:
            yield f"empty 0x{move.sender.hex()}", sent.nonce, 0


def _list_top_ups(intent: Intent) -> Iterator[tuple[str, str]]:
    """Yield the subject and the value of the fact about each top-up."""
    for move in list_own_moves(intent) if intent.gas_for else ():
        value = move.transaction.chain_id, move.sender.hex(), move.transaction.nonce, move.amount
        yield f"gas {move.recipient.hex()}", json.dumps(value)


def _parse_top_up(value: str) -> SignedPayment:
    chain_id, sender, nonce, amount = json.loads(value)
    paid = native_coin(evm_chain(chain_id)), amount
    return SignedPayment(0, frozenset({f"{chain_id} {sender} {nonce}"}), (paid,))
