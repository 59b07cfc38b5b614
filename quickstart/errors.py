"""The error that stops the demo."""


class DemoFailed(Exception):
    """An error that stops the demo. The message says why and what to do."""
