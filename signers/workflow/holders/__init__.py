"""The node's own card, and how it comes to trust the nodes of other holders."""
