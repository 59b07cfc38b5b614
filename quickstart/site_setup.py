"""A script that prepares the demo coordinator's database and prints the result as JSON.

It runs once, in its own process, and calls the same services as an operator's management commands. With
`--people`, each holder's node gets an owner who can log in and see waiting requests in the inbox.
"""

import json
import os
import secrets
import sys
from functools import partial

import django
from django.apps import apps
from django.core.management import call_command
from django.core.management.sql import emit_post_migrate_signal
from django.db import connection
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder

NODES = ("alice", "bob", "carol", "dave", "erin")
# An interrupted demo enrols its remaining nodes whenever it is continued.
CODE_LIFETIME_S = 10 * 365 * 24 * 3600


def prepare_database() -> None:
    """Migrate the database. An empty SQLite file gets its tables from the models, which is much faster.

    tests/live/quickstart/test_database.py checks that both ways give the same result. On Postgres they do
    not, because some migrations have SQL of their own.
    """
    if connection.vendor != "sqlite" or connection.introspection.table_names():
        call_command("migrate", verbosity=0, interactive=False)
        return
    recorder = MigrationRecorder(connection)
    recorder.ensure_schema()
    with connection.schema_editor() as editor:
        for model in apps.get_models():
            if model._meta.can_migrate(connection):
                editor.create_model(model)
        for app, name in MigrationLoader(None).graph.nodes:
            recorder.record_applied(app, name)
    emit_post_migrate_signal(0, False, connection.alias)


def main() -> None:
    """Migrate, then create the organisation, its admin, an API key and an enrolment code for every node."""
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.embedded")
    django.setup()
    prepare_database()

    # Models can be imported only after django.setup().
    from vaults import services
    from vaults.actors import Actor
    from vaults.scopes import ALL_SCOPES

    actor = Actor.system("quickstart")
    organisation = services.create_organisation(actor=actor, name="Demo")
    services.create_admin(actor=actor, organisation=organisation, username="admin", name="Demo admin")
    key = services.generate_api_key(
        actor=actor, organisation=organisation, name="quickstart", scopes=list(ALL_SCOPES)
    )
    usernames = NODES if "--people" in sys.argv else ()
    owners = {}
    for name in usernames:
        # Nobody learns this password. Users log in with a one-time code (`Demo.create_login_code`).
        user = services.create_user(actor=actor, username=name, password=secrets.token_urlsafe())
        # No e-mail leaves the machine, because the demo writes e-mails to the coordinator's log.
        services.set_email(actor=actor, user=user, email=f"{name}@example.com")
        owners[name] = services.add_member(
            actor=actor, organisation=organisation, user=user, role="approver", name=name
        )
    create_code = partial(services.create_enrolment_code, actor=actor, lifetime_s=CODE_LIFETIME_S)
    codes = {
        name: create_code(organisation=organisation, name=name, owner=owners.get(name)) for name in NODES
    }
    codes["service"] = create_code(organisation=None, name="service", service=True)
    codes["wallets"] = create_code(organisation=organisation, name="wallet signer")
    json.dump(
        {
            "organisation_id": str(organisation.id),
            "admin_user": "admin",
            "api_secret": key.secret,
            "api_public_key": key.api_key.public_key,
            "codes": codes,
            "people": list(usernames),
        },
        sys.stdout,
    )


if __name__ == "__main__":
    main()
