"""The workers' side of the pipeline. One pass over an account (`worker`) has these steps:

1. `signing`: collect the results of Sign requests.
2. `inclusion`: detect reorgs, and find the transactions that have used nonces. `evidence` judges them.
3. `outcomes`: read the receipts again, and end the transfers in the blocks that `finality` calls final.
4. `broadcast`: send signed transactions in the order of their nonces, and again until they are mined.
5. `gaps`: request a filler for a nonce that blocks the queue.

Every step may be repeated, interrupted or run twice at once.
"""
