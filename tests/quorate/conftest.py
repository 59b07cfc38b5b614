"""Fixtures for the tests of all apps above `tss`."""
