"""The scan of EVM chains for deposits and balances.

Each chain has a `ChainCursor`, and the worker that leases it writes the chain's deposits and balances. An
administrator's decision on a held deposit (`settlement.py`) locks the same row. A pass (`worker.py`) scans
final blocks, scans new blocks, searches for the causes of unexplained balances, continues a rescan, compares
some balances with the chain, and reads some blocks again (`retries.py`). All scans take the same steps:

1. `reading/` fetches up to 32 consecutive blocks, which must be linked by their hashes. In the selective
   reading, `selection.py` chooses their receipts, and the blocks that are read again when they are final. A
   step keeps the blocks before the first block that fails.
2. `matching.py` looks the blocks' addresses up in an index of the watched addresses.
3. `evidence.py` reads the balances around each deposit's block, by block hash, and the tokens' decimals.
4. `recording.py` writes deposits, outflows, balances and webhook events, in the transaction that moves the
   cursor. For final blocks, `confirmation.py` confirms or holds the deposits in that transaction.

docs/development/decisions.md explains why no deposit is skipped or doubled.
"""
