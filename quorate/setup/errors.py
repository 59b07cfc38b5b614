"""The exception that ends `quorate setup` with a message for the operator."""


class SetupError(Exception):
    """A problem that stops the setup. The message names it, says what to do, and contains no secret."""
