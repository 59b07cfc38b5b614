"""Checks of what holders have decided: votes, freezes and changes that are not in force yet."""
