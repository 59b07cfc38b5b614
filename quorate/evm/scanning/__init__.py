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

No deposit is skipped or doubled, because the scan keeps these invariants and those of
`quorate/deposits/changes.py`:

* An empty answer is no evidence. A provider answers a range of `eth_getLogs` with too few logs when it lags,
  and nothing shows that. So the full reading asks for one block by its hash. It needs a receipt for every
  transaction, and logs that explain every bit of the bloom filters. Without `eth_getBlockReceipts` it takes
  the block's logs, whose indexes must have no gap, and above a provider's limit on results it takes single
  receipts. A bloom filter cannot show the loss of a log that repeats the topics of others. The selective
  reading uses ranges only to choose receipts.
* Both the selective and the full reading see every transaction. Balances alone would miss a deposit that is
  spent before the next pass, and could not find a plain payment after the provider has pruned its state.
* A deposit is confirmed only if both its final block and the balance show it. If a transaction's trace is no
  longer available when its block is final, the scan keeps the internal calls that it found when the block was
  new, because most nodes can trace only recent blocks.
* Each interval between two final balance readings is judged by itself, and is not split once one of its
  deposits is confirmed. If the provider no longer has the balances around a deposit's block, the nearest
  stored readings count, and the deposit waits until the later one is final. A surplus could mean that an
  amount was reported too low, so three readings of the block must then agree. A reading without the trace
  does not count.
* An outflow needs evidence, because each outflow raises the sum of deposits that the same balances can
  confirm. `reading/signatures.py` verifies its transaction, `nonces.py` counts each nonce once, and
  `reading/receipt_root.py` proves its receipt. The proof needs all receipts of the block, so the selective
  reading asks for them only if a deposit depends on the outflow.
* Only another block at the same height, or another amount or sender, undoes a deposit. If only its log is
  missing, the deposit is held.
* A deposit's id is a UUIDv5 of the vault, chain, transaction hash, asset, recipient and position. The
  position counts only the payments of one asset to one address, because trace formats differ in the other
  calls that they list.
* The ledger is the last check. Outflows come from blocks, not from transfers, so they include what other
  programs have signed. Whatever the scan has missed is a difference between two balance readings
  (`differences.py`), whose blocks `search.py` finds. Until then it appears as an unexplained balance.
"""
