"""The node's tables, each with the rules for changing it."""

# This time never comes. As `retain_from`, it keeps a request from ever being compacted.
NEVER = 2**62
