"""Checks of the nodes that take part in a request: pins, introductions and rosters."""
