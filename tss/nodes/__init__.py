"""The node API: the endpoints through which signer nodes enrol, submit decisions and messages, and sync."""
