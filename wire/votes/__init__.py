"""Holders' signed decisions: approvals with a node key or a passkey, and freezes."""
