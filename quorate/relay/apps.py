from typing import Any

from django.apps import AppConfig
from django.db import connections
from django.db.models.signals import post_migrate, pre_migrate

from foundation.runtime import db_timeouts


class RelayConfig(AppConfig):
    name = "quorate.relay"

    def ready(self) -> None:
        # The database timeouts are set here, because a standalone relay has none of the coordinator's other
        # apps. They are set after every `migrate`, because the role of a database that was restored elsewhere
        # has no timeouts.
        post_migrate.connect(_set_role_timeouts, sender=self)
        pre_migrate.connect(_lift_statement_timeout, sender=self)


def _lift_statement_timeout(*, using: str, **_: Any) -> None:
    db_timeouts.lift_statement_timeout(connections[using])


def _set_role_timeouts(*, using: str, **_: Any) -> None:
    db_timeouts.restore_statement_timeout(connections[using])
    db_timeouts.set_role_timeouts(connections[using])
