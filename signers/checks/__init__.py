"""The checks that a signer node runs before it approves a request and before its first protocol message.

`signers/checks/request_checks.py` runs them in order, `signers/checks/verdict.py` decides, and section 7 of
docs/specification/protocol.md lists the refusal codes. The node trusts nothing that the coordinator says: it
takes keys from its pins and from certificates, verifies certificates back to its trust anchor, computes the
digest from the intent's text, verifies the signature of every approval, and uses its own clock.
"""
