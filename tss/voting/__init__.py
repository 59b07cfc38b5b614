"""Holders' votes: verification of the decisions of nodes and passkeys, and their effect on the request."""
