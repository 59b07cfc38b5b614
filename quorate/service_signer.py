"""The service's own node: `signer run --database` by the variables of config.settings.service_signer."""

import sys
import time
import traceback
from typing import Any

from celery import signals

from config.settings import service_signer as settings
from signers.cli import main as signer
from signers.operate import Stopped, stopping

# A key's program may be a KMS, which counts calls.
_AGAIN_S = 10


def run() -> None:
    """Be the node until stopped; wait while its database is away, or another process is the node."""
    key = ("--key-file", settings.SERVICE_SIGNER_KEY_FILE)
    if settings.SERVICE_SIGNER_KEY_COMMAND:
        key = ("--key-command", settings.SERVICE_SIGNER_KEY_COMMAND)
    store = ("--state", settings.SERVICE_SIGNER_STATE, "--database", settings.SERVICE_SIGNER_DATABASE_URL)
    try:
        while _fails(*store, *key, "run"):
            with stopping():
                time.sleep(_AGAIN_S)
    except Stopped:
        return


def _fails(*arguments: str) -> bool:
    try:
        signer(arguments, prog_name="signer")
    except SystemExit as end:
        return bool(end.code)
    return False


@signals.celeryd_init.connect
def _instead_of_a_worker(**_: Any) -> None:
    """0.1.0 starts it as `celery -A config worker`."""
    try:
        run()
    except Exception:  # noqa: BLE001
        # Celery would log it and go on, as a worker that nobody calls.
        sys.exit(traceback.format_exc())
    sys.exit()
