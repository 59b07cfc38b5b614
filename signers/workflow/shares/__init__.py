"""The life cycle of the node's key shares, from their adoption to their erasure."""
