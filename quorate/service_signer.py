"""The service signer's process: `signer run --database`, configured by `config.settings.service_signer`."""

import time

import product
from config.settings import service_signer as settings
from signers.cli import main as signer
from signers.daemon import StopSignal, raise_on_stop_signal

# The pause between attempts is long, because the key command may call a KMS that counts requests.
_RETRY_DELAY_S = 10


def run(*command: str) -> None:
    """Run one `command` of the node and exit, or else run the node until it is stopped.

    The node is restarted after an error, for example while its database is unavailable or another process
    runs the node.
    """
    key = ("--key-file", settings.SERVICE_SIGNER_KEY_FILE)
    if settings.SERVICE_SIGNER_KEY_COMMAND:
        key = ("--key-command", settings.SERVICE_SIGNER_KEY_COMMAND)
    store = ("--state", settings.SERVICE_SIGNER_STATE, "--database", settings.SERVICE_SIGNER_DATABASE_URL)
    if command:
        signer((*store, *key, *command), prog_name=product.command("service-signer"))
    try:
        while _signer_failed(*store, *key, "run"):
            with raise_on_stop_signal():
                time.sleep(_RETRY_DELAY_S)
    except StopSignal:
        return


def _signer_failed(*arguments: str) -> bool:
    """Run a `signer` command in this process, and return whether it exited with an error."""
    try:
        signer(arguments, prog_name="signer")
    except SystemExit as end:
        return bool(end.code)
    return False
