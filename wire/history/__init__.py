"""A vault's proved history: its entries, their share proofs, and the state that follows from them."""
