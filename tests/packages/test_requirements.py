"""Tests of the runtime requirements: every product module imports in an environment that has only run.txt."""

import os
import subprocess

from quickstart.processes import ROOT, python_command
from tests.config.settings.environments import VALID_ENVIRONMENT

NOT_THE_PRODUCT = {"bin", "tests", "benchmarks"}
PROGRAM = """
import importlib, sys
import django
django.setup()
missing = []
for name in sys.argv[1:]:
    try:
        importlib.import_module(name)
    except ImportError as error:
        missing.append(f"{name}: {error}")
# What the settings name is imported late: the broker's client by kombu.
from config import celery_app
celery_app.connection_for_write().transport
sys.exit("\\n".join(missing) or 0)
"""


def modules() -> list[str]:
    packages = [path.parent for path in ROOT.glob("*/__init__.py") if path.parent.name not in NOT_THE_PRODUCT]
    files = [*ROOT.glob("*.py"), *(file for package in packages for file in package.rglob("*.py"))]
    names = {".".join(file.relative_to(ROOT).with_suffix("").parts) for file in files}
    # bin/campaign windows imports these.
    names = {name for name in names if not name.startswith("signers.platforms.windows_")}
    # The first runs in the environment of the build alone; who wants the others installs what they need.
    return sorted(names - {"signers.hatch_build", "client.ethereum_account", "client.solana_signer"})


def test_every_module_can_be_imported_with_the_runtime_requirements(tmp_path):
    names = modules()
    assert {"manage", "config.settings.production", "quorate.service_signer", "tss.models.requests"} <= set(
        names
    )
    environment = VALID_ENVIRONMENT | {
        "QUORATE_STATE": str(tmp_path / "site"),
        "RELAY_STATE": str(tmp_path / "relay"),
        "SERVICE_SIGNER_DATABASE_URL": "postgresql://signer@db.example/signer",
        "SERVICE_SIGNER_STATE": str(tmp_path / "signer"),
        "SERVICE_SIGNER_KEY_FILE": str(tmp_path / "signer.key"),
    }
    done = subprocess.run(
        python_command("-c", PROGRAM, *names),
        cwd=ROOT,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
