"""Tests of the `quorate` command: where it loads the coordinator's settings from, and which processes it
starts.
"""

import subprocess
import time
from contextlib import ExitStack

import pytest
import urllib3

from product import ROOT
from tests.config.settings.environments import VALID_ENVIRONMENT
from tests.packages.building import plain_environment, run
from tests.services import migrated_database, provide_redis
from tests.services.databases import temporary_database
from tests.services.server import free_port

QUORATE = ROOT / "bin" / "quorate"
SHOW = (
    "shell",
    "--no-imports",
    "--command",
    "from django.conf import settings; print(settings.SECRET_KEY[:5])",
)


def write_settings_file(path, **changes):
    values = VALID_ENVIRONMENT | changes
    path.write_text("".join(f"{name}='{value}'\n" for name, value in values.items()))
    return path


@pytest.mark.story
def test_variables_override_the_env_option_which_overrides_quorate_env_file(tmp_path):
    named = write_settings_file(tmp_path / "named.env", SECRET_KEY="named" * 10)
    other = write_settings_file(tmp_path / "other.env", SECRET_KEY="other" * 10)
    known = {"QUORATE_ENV_FILE": str(other)}
    assert run(QUORATE, "manage", *SHOW, **known) == "other\n"
    assert run(QUORATE, "manage", "--env", named, *SHOW, **known) == "named\n"
    assert run(QUORATE, "manage", "--env", named, *SHOW, **known, SECRET_KEY="typed" * 10) == "typed\n"


@pytest.mark.parametrize("process", ["web", "worker", "beat", "manage", "relay", "service-signer"])
def test_an_invalid_settings_file_gives_a_one_line_error_in_every_process(tmp_path, process):
    bad = tmp_path / "bad.env"
    for text, expected in (("no line\n", "line 1"), ("ALLOWED_HOSTS='*'\nRELAY_TOKEN=short\n", str(bad))):
        bad.write_text(text)
        command = [QUORATE, process, "--env", bad]
        done = subprocess.run(
            command,
            env=plain_environment(RELAY_STATE=str(tmp_path)),
            capture_output=True,
            text=True,
            check=False,
        )
        assert (done.returncode, done.stdout) == (1, "")
        assert done.stderr.startswith("Error: ")
        assert expected in done.stderr
        assert done.stderr.count("\n") == 1


@pytest.mark.story
def test_the_coordinator_runs_from_a_folder_that_has_its_own_config_module(tmp_path):
    """Even from one that has a `config` of its own, which Celery and uvicorn would look for there first."""
    (tmp_path / "config.py").write_text("raise SystemExit('this is not the coordinator')")
    port = free_port()
    with ExitStack() as stack:
        migrated_database.restore(database_url := stack.enter_context(temporary_database()))
        file = write_settings_file(
            tmp_path / "site.env",
            DATABASE_URL=database_url,
            REDIS_URL=stack.enter_context(provide_redis()).url,
            ALLOWED_HOSTS="localhost",
        )
        run(QUORATE, "manage", "--env", file, "migrate", "--no-input", cwd=tmp_path)
        for process, *options in (("web", "--port", str(port)), ("worker",), ("beat",)):
            log = stack.enter_context((tmp_path / f"{process}.log").open("w"))
            command = [QUORATE, process, "--env", file, *options]
            child = subprocess.Popen(command, cwd=tmp_path, env=plain_environment(), stdout=log, stderr=log)
            stack.callback(child.wait)
            stack.callback(child.terminate)
        deadline = time.monotonic() + 90
        while not is_ready(port):
            logs = "\n".join(path.read_text() for path in tmp_path.glob("*.log"))
            assert time.monotonic() < deadline, logs
            time.sleep(0.2)
    # Beat keeps no schedule file.
    names = {path.name for path in tmp_path.iterdir()} - {"__pycache__"}
    assert names == {"config.py", "site.env", "web.log", "worker.log", "beat.log"}


def is_ready(port):
    """Return whether the coordinator responds and its worker and beat are alive."""
    url = f"http://127.0.0.1:{port}/readyz?jobs=1"
    try:
        return urllib3.request("GET", url, headers={"Host": "localhost"}, retries=False).status == 200
    except urllib3.exceptions.HTTPError:
        return False
