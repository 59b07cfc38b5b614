"""Settings that name the console as release 0.6.0 did still get its pages and Django's replaced commands."""

import os
import subprocess

import pytest

from product import ROOT
from quickstart.processes import python_command

SETTINGS = """
from config.settings.embedded import *

INSTALLED_APPS = [app for app in INSTALLED_APPS if app not in ("quorate.console", "quorate.django_commands")]
TEMPLATES[0]["BACKEND"] = "quorate.dashboard.display.template_backend.SanitizingTemplates"
FORMAT_MODULE_PATH = "quorate.dashboard.formats"
"""
PROGRAM = """
import django
django.setup()
from django.contrib.staticfiles import finders
from django.core.management import get_commands
from django.template.loader import get_template
from django.utils.formats import get_format
from quorate.console.formats.en import formats

assert "/quorate/console/" in get_template("admin/base_site.html").origin.name
assert finders.find("console/console.css")
assert get_format("DATETIME_FORMAT", "en") == formats.DATETIME_FORMAT
assert {get_commands()[name] for name in ("runserver", "createsuperuser")} == {"quorate.django_commands"}
"""


@pytest.mark.released
def test_the_apps_template_backend_and_formats_of_0_6_0_still_work(tmp_path):
    (tmp_path / "own_settings.py").write_text(SETTINGS)
    own = {"DJANGO_SETTINGS_MODULE": "own_settings", "QUORATE_STATE": str(tmp_path / "state")}
    inherited = {name: value for name, value in os.environ.items() if not name.endswith("_URL")}
    result = subprocess.run(
        python_command("-c", f"import sys; sys.path.append({str(tmp_path)!r})\n{PROGRAM}"),
        cwd=ROOT,
        env=inherited | own,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
