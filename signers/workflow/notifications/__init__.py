"""The notifications that the node sends to its holder."""
