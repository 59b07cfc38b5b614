"""How the blocks of each well-known network are read. docs/reference/tested.md says which of them were run.

The clients of all these networks have `debug_traceBlockByHash`. reth, Erigon, Linea and Sonic also have
`trace_block`. The rules come from these sources, in versions that may not be the deployed ones:

* Ethereum: EIP-4895, go-ethereum and reth.
* Arbitrum One: nitro's `arbos/tx_processor.go`, and Offchain Labs' go-ethereum.
* Avalanche: ACP-194 and coreth.
* Base, Ink, OP Mainnet, Unichain and World Chain: the OP Stack specification and op-geth.
* Berachain: BRIP-0004 and bera-geth. A block starts with a system transaction, which has a receipt.
* Blast: blast-geth. The bloom filter and the traces were read only in Tenderly's fork of it.
* BNB Smart Chain: bsc. The validator passes the fees on in system transactions, with receipts and traces.
* Celo: "Token duality" in its specification, and its op-geth.
* Gnosis: "POSDAO post-merge" in its specification, and reth_gnosis. The base fee goes to a collector.
* Linea: its API reference. Unmodified Ethereum clients can follow the chain.
* Mantle: its op-geth 1.5.3. Before the Arsia upgrade, the data fee was part of the gas.
* Monad: monad, monad-bft and its JSON-RPC reference.
* Polygon: PIP-74 and bor. The state sync's receipt may be served only singly.
* Scroll: its go-ethereum. Messages from Ethereum are transactions that pay no fee and mint nothing.
* Sonic: `ethapi/` of sonic.
* ZKsync Era: `L2BaseToken.sol` and `DefaultAccount.sol` of era-contracts, and zksync-era.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from foundation.app_settings import app_settings


@dataclass(frozen=True)
class ReadingRules:
    """A network's rules. The defaults suit a network like Ethereum, and addresses are in lower case.

    * The Transfer events of `coin_contract` move the coin. If `logs_every_payment`, nothing else does, and
      the value of a transaction counts only with such an event.
    * That contract's events from and to `fee_account` are the fee and its refund.
    * `has_block_bloom` means that a header's bloom filter is that of the receipts of the block's own
      transactions, and `has_receipt_blooms` that each receipt has the filter of its own logs.
    * `has_data_fee` means that senders also pay the `l1Fee` and the operator fee of their receipts.
    * `has_receipt_root` means that a header's `receiptsRoot` is known to be that of its own receipts, as
      `receipt_root.py` encodes them.
    """

    coin_contract: str = ""
    logs_every_payment: bool = False
    fee_account: str = ""
    has_block_bloom: bool = True
    has_receipt_blooms: bool = True
    needs_traces: bool = True
    has_data_fee: bool = False
    has_receipt_root: bool = False


_ETHEREUM, _WITH_DATA_FEE = ReadingRules(), ReadingRules(has_data_fee=True)
_WITH_RECEIPT_ROOT = ReadingRules(has_receipt_root=True)
_OP_STACK = ReadingRules(has_data_fee=True, has_receipt_root=True)
# A header has the bloom filter of the earlier blocks that it settles (ACP-194).
_AVALANCHE = ReadingRules(has_block_bloom=False)
# The ERC-20 contract of CELO moves the coin through a precompile, so no traced call has a value.
_CELO = ReadingRules(coin_contract="0x471ece3750da237f93b8e339c536989b8978a438", has_data_fee=True)
# The sender's account contract decides whether a transaction's value is paid. The last block of a batch has
# a log but no transaction.
_ZKSYNC = ReadingRules(
    coin_contract=f"0x{0x800A:040x}",
    logs_every_payment=True,
    fee_account=f"0x{0x8001:040x}",
    has_block_bloom=False,
    needs_traces=False,
)
RULES: Mapping[int, ReadingRules] = {
    chain_id: rules
    for chain_ids, rules in (
        ((1, 11155111, 17000, 560048, 31337, 1337), _WITH_RECEIPT_ROOT),  # Ethereum and the local chains
        ((42161, 421614), _WITH_RECEIPT_ROOT),  # Arbitrum One
        ((43114, 43113), _AVALANCHE),
        ((8453, 84532), _OP_STACK),  # Base
        ((80094, 80069), _ETHEREUM),  # Berachain
        ((81457, 168587773), _WITH_DATA_FEE),  # Blast
        ((56, 97), _WITH_RECEIPT_ROOT),  # BNB Smart Chain
        ((42220, 11142220), _CELO),
        ((100, 10200), _ETHEREUM),  # Gnosis
        ((57073, 763373), _OP_STACK),  # Ink
        ((59144, 59141), _WITH_RECEIPT_ROOT),  # Linea
        ((5000, 5003), _WITH_DATA_FEE),  # Mantle
        ((143, 10143), _ETHEREUM),  # Monad
        ((10, 11155420), _OP_STACK),  # OP Mainnet
        ((137, 80002), _ETHEREUM),  # Polygon
        ((534352, 534351), _WITH_DATA_FEE),  # Scroll
        ((146, 57054), _ETHEREUM),  # Sonic
        ((130, 1301), _OP_STACK),  # Unichain
        ((480, 4801), _OP_STACK),  # World Chain
        ((324, 300), _ZKSYNC),
    )
    for chain_id in chain_ids
}


def get_rules(chain_id: int) -> ReadingRules:
    """Return a chain's rules, without the checks and the traces that the operator has turned off."""
    rules = RULES.get(chain_id, _WITH_DATA_FEE)
    if chain_id in app_settings.CHAINS_WITHOUT_BLOOMS:
        rules = replace(rules, has_block_bloom=False, has_receipt_blooms=False, has_receipt_root=False)
    return replace(rules, needs_traces=False) if chain_id in app_settings.CHAINS_WITHOUT_TRACES else rules
