"""Bitcoin transactions and PSBTs, which every node and the coordinator decode independently (R34).

The entry point is `chains.bitcoin.spend.BitcoinSpend`.
"""
