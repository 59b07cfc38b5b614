"""Processes that need no views start without importing them, which would double their start time."""

import os
import subprocess
import sys

import pytest
from django.core.management import get_commands, load_command_class

from quickstart.processes import ROOT

_BEAT = "import config; config.celery_app.loader.import_default_modules()"
_WORKER = "import celery.worker, config; celery.worker.WorkController(app=config.celery_app, pool='solo')"
_COMMAND = "from config.command_line import main; main(['manage.py', *{}])"
# These commands extend Django's own, and are used by hand.
_INHERITED = {"changepassword", "createsuperuser", "runserver"}


@pytest.mark.parametrize(
    ("code", "imports_views"),
    [
        (_BEAT, False),
        (_WORKER, True),
        (_COMMAND.format(["migrate", "--plan"]), False),
        (_COMMAND.format(["check"]), True),
    ],
    ids=["beat", "worker", "migrate", "check"],
)
def test_only_a_process_that_needs_the_views_imports_them(tmp_path, code, imports_views):
    settings = {"DJANGO_SETTINGS_MODULE": "config.settings.embedded", "QUORATE_STATE": str(tmp_path)}
    inherited = {name: value for name, value in os.environ.items() if name != "CELERY_SKIP_CHECKS"}
    command = (sys.executable, "-c", f"{code}; import sys; print('config.urls' in sys.modules)")
    printed = subprocess.check_output(command, cwd=ROOT, env=inherited | settings, text=True)
    assert printed.split()[-1] == str(imports_views)


def test_quorates_commands_check_the_models_and_still_accept_skip_checks():
    for name, app in get_commands().items():
        if not app.startswith(("django.", "rest_framework")) and name not in _INHERITED:
            command = load_command_class(app, name)
            assert {*command.requires_system_checks} - {"database"} == {"models"}, name
            assert "--skip-checks" in command.create_parser("manage.py", name).format_help()
