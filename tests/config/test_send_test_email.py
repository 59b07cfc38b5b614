"""`quorate manage sendtestemail`, the check of the SMTP settings in docs/operators/install.md."""

import subprocess

import pytest

from quickstart.processes import python_command
from tests.config.settings.environments import VALID_ENVIRONMENT
from tests.services.smtp import provide_smtp


@pytest.fixture
def smtp_server():
    with provide_smtp() as server:
        yield server


def test_the_test_email_reaches_the_configured_server(smtp_server, tmp_path):
    variables = VALID_ENVIRONMENT | {
        # The command needs neither Postgres nor Redis.
        "DATABASE_URL": "postgresql://quorate@127.0.0.1:1/quorate",
        "REDIS_URL": "redis://127.0.0.1:1",
        **smtp_server.environment,
    }
    file = tmp_path / "site.env"
    file.write_text("".join(f"{name}={value}\n" for name, value in variables.items()))
    file.chmod(0o600)

    command = python_command(
        "-m", "quorate", "manage", "--env", str(file), "sendtestemail", "you@example.com"
    )
    result = subprocess.run(command, env={}, capture_output=True, text=True, check=False, timeout=120)

    assert result.returncode == 0, result.stderr
    assert smtp_server.wait_for("you@example.com")["From"] == "quorate@example.com"
