"""Canonical JSON, and the strict reading and writing of the records that are made of it."""
