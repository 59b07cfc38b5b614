"""A second `quorate setup` on a running coordinator preserves what exists and creates nothing twice."""

import re

import pytest

from tests.live.setup.documented_commands import adapted_command

FORGET_LOGINS = "from django.contrib.auth.models import User; print(User.objects.update(last_login=None))"


@pytest.mark.story
def test_a_second_run_changes_nothing(machine, setup_output):
    settings = machine.environment_file.read_bytes()
    codes = re.findall(r"quorate-signer join \S+ (\w+) --start$", setup_output, re.M)
    assert len(codes) == 3
    # Other tests share this machine, and may have logged the administrator in.
    machine.manage(f"shell --verbosity 0 --command '{FORGET_LOGINS}'")
    rows = machine.manage("audit verify")["rows"]
    again = machine.run(adapted_command("quorate setup", machine))
    assert machine.environment_file.read_bytes() == settings
    assert "processes   running; a test job reached the worker through Redis" in again
    # The administrator has not been in yet and gets another way in: one row. No key and no code is made.
    assert "/account/recover" in again
    assert machine.manage("audit verify")["rows"] == rows + 1
    assert "quorate-signer join" not in again
    assert "secret key" not in again
