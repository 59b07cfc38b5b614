"""Django's `test` command, for the tests of an application that uses Quorate's models."""

from typing import Any

from django.core.management import CommandError
from django.core.management.commands import test


class Command(test.Command):
    help = "Run the Django tests of your own application, which you name by path or module."

    def handle(self, *test_labels: str, **options: Any) -> None:
        # Without a label, Django would import Quorate's own tests, which need pytest.
        if not test_labels:
            raise CommandError(
                "Name the tests to run. Quorate's own tests use pytest: run bin/test in a checkout."
            )
        super().handle(*test_labels, **options)
