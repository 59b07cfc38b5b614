"""The messages that the participants of a ceremony exchange, and their statements about its result."""
