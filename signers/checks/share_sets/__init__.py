"""Checks of the share sets that a request uses, creates or erases."""
