"""The node's exchange with the coordinator: what it reports, and how it handles what it receives."""
