"""The rules for vaults whose first key has no proved history. Only `tss.unproved_gate` enters here."""
