"""Keeping nodes up to date: wake-ups, pushed events, and what each node has verified or reported."""
