"""Ceremonies that nodes run directly in a room on a relay, without a coordinator, intents or approvals.

The keys belong to the authority domains `local` (users of the node's own API) and `wallet` (R2).
"""
