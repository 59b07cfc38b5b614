"""The relay: rooms in which parties exchange the messages of one ceremony.

The relay sees only signed messages, whose secret parts are encrypted.
"""
