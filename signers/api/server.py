"""The API as a process: one per node, beside the one that talks to the coordinator."""

import logging
import os
import signal
import time
from collections.abc import Callable
from pathlib import Path
from threading import Thread

import uvicorn

import product
from signers.api.app import Api
from signers.api.service import Service
from signers.coordinator.transport import is_loopback
from signers.errors import NodeError
from signers.operate import log_to_stderr
from signers.store.database import API, Database, TakenOver

log = logging.getLogger("quorate.api")

_EVERY_S = 10.0


def serve(service: Service, place: Database, host: str, port: int, tls: tuple[Path, Path] | None) -> None:
    """Serve until stopped. place: a connection for the lock; tls: certificate chain and key, PEM.

    Raises NodeError already_running; tls_required for an address that others can reach without it.
    """
    if tls is None and not is_loopback(f"http://{host}"):
        raise NodeError("tls_required", "without a certificate the API serves this machine only")
    log_to_stderr()
    if not place.lock(API):
        raise NodeError("already_running", "another process serves this node's API")
    Thread(target=_resume, args=(service, place, time.sleep), daemon=True).start()
    certificate, key = tls or (None, None)
    uvicorn.run(
        Api(service).application(),
        host=host,
        port=port,
        ssl_certfile=certificate,
        ssl_keyfile=key,
        log_config=None,
        # Paths of the vendor's API carry ids, and queries names.
        access_log=False,
        timeout_graceful_shutdown=2,
        timeout_keep_alive=product.KEEP_ALIVE_S,
    )


def _resume(service: Service, place: Database, pause: Callable[[float], None]) -> None:
    """Finish what a crash or a lost message has cut off, for as long as the process lives."""
    while True:
        try:
            place.hold()
            service.ceremonies.resume_all(service.relay_at)
        except TakenOver as error:
            log.error("event=stopped code=%s detail=%s", error.code, error.message)
            os.kill(os.getpid(), signal.SIGTERM)
            return
        except NodeError as error:
            log.error("event=resume_failed code=%s detail=%s", error.code, error.message)
        pause(_EVERY_S)
