"""The node's persistent state: identity, pins, trust anchors, shares, sessions and requests."""
