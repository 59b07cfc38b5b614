"""The base class of Quorate's management commands."""

from django.core.checks import Tags
from django.core.management.base import BaseCommand


class QuorateCommand(BaseCommand):
    """A management command that checks only the models before it runs.

    Django's other system checks import every view and template tag, which doubles the time of a short
    command. They find only mistakes in the source code, and `manage.py check` still runs them.
    """

    requires_system_checks = (Tags.models,)
