"""The networks, key paths, sizes and fees of the Bitcoin transfers that the coordinator builds."""

from collections.abc import Sequence

from chains.addresses import MAINNET, REGTEST, TESTNET
from chains.bitcoin.key_finder import P2WPKH
from chains.bitcoin.psbt import KeyPath
from chains.bitcoin.transaction import TxOutput

# A transaction names no network, and all test networks share their keys.
NETWORKS = {"btc": MAINNET, "btc-testnet4": TESTNET, "btc-signet": TESTNET, "btc-regtest": REGTEST}
RECEIVING, CHANGE = 0, 1
# Watch-only wallets hand out the receiving addresses below this range.
FIRST_CUSTOMER_INDEX, LAST_INDEX = 1000, 999_999
DECIMALS = 8
# Bitcoin nodes do not relay an output that is worth less than it costs to spend. This is Bitcoin Core's dust
# limit for the largest script type.
DUST = 546
# This sequence number allows a replacement (BIP 125), and sets no relative lock time (BIP 68).
VERSION, SEQUENCE = 2, 0xFFFFFFFD
MAX_PAYMENTS, MAX_CHANGE_OUTPUTS = 200, 4
# The virtual bytes of a transaction's fixed fields, of a signed P2WPKH input, and of a P2WPKH output.
_FIXED_SIZE, _INPUT_SIZE, _CHANGE_SIZE = 11, 68, 31


def key_path(network: str, branch: int, index: int) -> KeyPath:
    """Return the derivation path of one of the vault's P2WPKH addresses."""
    return P2WPKH.purpose, NETWORKS[network].coin, 0, branch, index


def virtual_size(inputs: int, payments: Sequence[TxOutput], change: int = 0) -> int:
    """Return the largest signed size of a transfer with these numbers of inputs and change outputs."""
    outputs = sum(len(payment.encode()) for payment in payments) + change * _CHANGE_SIZE
    return _FIXED_SIZE + inputs * _INPUT_SIZE + outputs


def fee_at(rate: int, inputs: int, payments: Sequence[TxOutput], change: int = 0) -> int:
    """Return a transfer's fee in satoshis, rounded up. `rate` is in satoshis per 1,000 virtual bytes."""
    return -(-rate * virtual_size(inputs, payments, change) // 1000)
