"""A vault's proved history: its entries, their share proofs, and the state that follows from them.

One pure function computes the state from the set of entries. The order of arrival decides nothing, so nodes
with the same entries agree, and a restored coordinator can rebuild its tables from the nodes' entries. The
coordinator stores the entries in `tss/history.py`, and a node applies them in `signers/checks/history/`.
"""
