"""The mechanism for vaults whose first key is unproved (R40), behind `signers/checks/unproved_gate.py`."""
