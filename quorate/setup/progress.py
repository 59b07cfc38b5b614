"""Progress lines for the slow steps of `quorate setup`."""

import time

import click

_INTERVAL_S = 10.0


class Progress:
    """A printer of the first line of a step, and then of at most one line every ten seconds."""

    def __init__(self, step: str) -> None:
        self._step, self._due = step, time.monotonic()

    def show(self, text: str) -> None:
        if (now := time.monotonic()) >= self._due:
            self._due = now + _INTERVAL_S
            # Scripts parse stdout.
            click.echo(f"{self._step:<12}{text} ...", err=True)
