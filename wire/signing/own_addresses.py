"""The vault's own EVM addresses, and payments to them. They are derived from the intent's root key (R35)."""

from dataclasses import dataclass
from functools import lru_cache

from chains.address_types import ADDRESS_TYPES
from chains.addresses import evm_account
from chains.decoders.ethereum import EvmTransaction
from chains.schemes import ECDSA
from wire.address_list import MAX_COUNT
from wire.intents.intent import ExpectedKey, Intent
from wire.signing.conflict_keys import derive_account, evm_payments
from wire.signing.fee_bump import is_plain_transaction
from wire.signing.transfer_request import EvmCall, decode_token_transfer

EVM_PATH = ADDRESS_TYPES["eth"][ECDSA].path
# The addresses below this index are for the vault's own use. The others may be given to customers.
FIRST_CUSTOMER_INDEX = MAX_COUNT


@dataclass(frozen=True)
class OwnMove:
    """A payment from the key at `path` to the vault's address number `index`. A coin has no `token`."""

    transaction: EvmTransaction
    path: tuple[int, ...]
    sender: bytes
    index: int
    recipient: bytes
    token: bytes
    amount: int


def list_own_moves(intent: Intent) -> list[OwnMove]:
    """Return the intent's transactions if each only pays another address of the vault, or else none.

    With `gas_for`, each must pay the coin to the address with its index there. Otherwise each must pay one of
    the first 100 addresses.
    """
    payments, moves = list(evm_payments(intent)), []
    if intent.sign is None or len(payments) != len(intent.sign.items):
        return []
    key = next(each for each in intent.expected if each.curve == intent.sign.curve)
    for position, (item, transaction, sender) in enumerate(payments):
        decoded = decode_token_transfer(EvmCall(transaction.to, transaction.value, transaction.data))
        recipient, amount = decoded or (transaction.to, transaction.value)
        if intent.gas_for:
            claimed = intent.gas_for[position]
            indexes = {} if decoded else {derive_account(key, (*EVM_PATH, claimed), ""): claimed}
        else:
            indexes = _index_first_addresses(key)
        is_payment = amount and (decoded or not transaction.data) and is_plain_transaction(transaction)
        if not is_payment or recipient == sender or recipient not in indexes:
            return []
        token = transaction.to if decoded else b""
        moves.append(OwnMove(transaction, item.path, sender, indexes[recipient], recipient, token, amount))
    return moves


@lru_cache(maxsize=256)
def _index_first_addresses(key: ExpectedKey) -> dict[bytes, int]:
    parent = key.extended().derive(EVM_PATH)
    return {evm_account(parent.child(index).key): index for index in range(FIRST_CUSTOMER_INDEX)}
