"""Signed objects and message formats on which the coordinator and the signer nodes must agree byte for byte.

The package defines holder cards, manifests, intents, approvals, policies, envelopes and request signatures.
Both sides import it. It imports only the other pure packages and libraries, keeps no state and does no I/O.
docs/specification/protocol.md is its specification in prose.
"""
