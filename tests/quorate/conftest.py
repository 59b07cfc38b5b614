"""Fixtures for the tests of all apps above `tss`."""

from tests.tss.unproved_guard import unproved_guard

__all__ = ["unproved_guard"]
