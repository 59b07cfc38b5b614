"""Ceremony coordination: starting ceremonies, relaying messages, supervision and storing results."""
