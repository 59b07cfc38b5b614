"""Ceremony coordination: startup, the message mailbox, supervision, blame, retries and storing results."""
