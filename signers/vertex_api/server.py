"""The API's server process. A node runs at most one, next to the process that talks to the coordinator."""

import logging
import signal
import time
from collections.abc import Callable
from itertools import count
from pathlib import Path
from threading import Thread

import uvicorn

import product
from signers.backups.second_store import API_SETTINGS, StoreDown
from signers.daemon import log_to_stderr
from signers.errors import NodeError
from signers.outbound_http import is_loopback
from signers.store.engine.database import API, LockTakenOver, NodeDatabase
from signers.vertex_api.app import VertexApp
from signers.vertex_api.service import VertexService
from signers.vertex_api.settings import API_FILE

log = logging.getLogger("quorate.api")

_RESUME_INTERVAL_S = 10.0
# The stores are compared once a minute, and all files are read once a day.
_SWEEP_TICKS, _READ_ALL_TICKS = 6, 8640


def serve(
    service: VertexService, lock_database: NodeDatabase, host: str, port: int, tls: tuple[Path, Path] | None
) -> None:
    """Serve the API until the process is stopped.

    `lock_database` is the connection that holds the process lock. `tls` is the certificate chain and its key,
    as PEM files. Raises NodeError already_running, or tls_required for a non-loopback host without TLS.
    """
    if tls is None and not is_loopback(f"http://{host}"):
        raise NodeError("tls_required", "a TLS certificate is required to serve the API to other machines")
    log_to_stderr()
    if not lock_database.lock(API):
        raise NodeError("already_running", "another process is already serving this node's API")
    # A disk that was put back must not answer with a revoked API key, a deleted share or a weaker policy.
    _sweep(service)
    Thread(target=_resume_ceremonies_forever, args=(service, lock_database, time.sleep), daemon=True).start()
    certificate, key = tls or (None, None)
    uvicorn.run(
        VertexApp(service).asgi_app(),
        host=host,
        port=port,
        ssl_certfile=certificate,
        ssl_keyfile=key,
        log_config=None,
        # An access log would contain the ids in paths and the names in query strings.
        access_log=False,
        timeout_graceful_shutdown=2,
        timeout_keep_alive=product.KEEP_ALIVE_S,
    )


def _sweep(service: VertexService, *, read_all: bool = False, was_ok: bool = True) -> bool:
    """Bring the disk and the second store up to date, and return False if the store is down."""
    if not service.access.is_needed:
        return True
    try:
        service.keys.sweep(read_all=read_all)
        service.second.copy_file(API_SETTINGS, service.database.folder / API_FILE)
    except StoreDown as error:
        log.error("event=second_store status=down detail=%s", error.cause)
        return False
    if not was_ok:
        log.info("event=second_store status=ok")
    return True


def _resume_ceremonies_forever(
    service: VertexService, lock_database: NodeDatabase, sleep: Callable[[float], None]
) -> None:
    """Periodically finish ceremonies that a crash or a lost message interrupted, and sweep the stores.

    Stop the process if another process has taken over the lock.
    """
    is_swept = False
    for tick in count():
        try:
            lock_database.ensure_lock()
            if not is_swept or tick % _SWEEP_TICKS == 0:
                is_swept = _sweep(service, read_all=tick % _READ_ALL_TICKS == 0, was_ok=is_swept)
            service.ceremonies.resume_all(service.relay_client)
        except LockTakenOver as error:
            log.error("event=stopped code=%s detail=%s", error.code, error.message)
            signal.raise_signal(signal.SIGTERM)
            return
        except NodeError as error:
            log.error("event=resume_failed code=%s detail=%s", error.code, error.message)
        sleep(_RESUME_INTERVAL_S)
