"""The workers' side of the pipeline. One pass over an account (`worker`) has these steps:

1. `signing`: collect the results of Sign requests.
2. `inclusion`: detect reorgs, and find the transactions that have used nonces. `evidence` judges them.
3. `outcomes`: read the receipts again, and end the transfers in the blocks that `finality` calls final.
4. `broadcast`: send signed transactions in the order of their nonces, and again until they are mined.
5. `gaps`: request a filler for a nonce that blocks the queue.

The steps keep these invariants:

* Every step may be repeated, interrupted or run twice at once.
* An unknown outcome changes nothing. The same bytes are sent again, with backoff, until a block has used the
  nonce, so the tracker never needs to see the mempool.
* Only positive evidence ends a transfer. A missing receipt may mean that the provider lags. A transfer
  becomes `Replaced` only when the other transaction is found in a final block. That search needs the state of
  past blocks; with a provider that has pruned it, the transfer stays open and counts as stuck.
* Missing logs never show that a token has not paid. Nor does `eth_call` at the parent block, which lacks the
  block's earlier transactions. Evidence is kept until its block is replaced, because providers soon prune the
  state that a trace needs.
* Errors are sorted by method. `RpcProvider` raises `ProviderRefusal` only from `simulate` and `forward`. If a
  simulation fails without a revert, that counts as a refusal only if the same URL can run a harmless call,
  and then fails the simulation again. An outage of receipts, finality or broadcasts does not stop the other
  steps.

A dishonest provider can make a transfer's recorded state wrong. It cannot change what the holders sign, apart
from proposing fees within the holders' limits.
"""
