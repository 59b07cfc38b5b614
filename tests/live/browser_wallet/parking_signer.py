"""The real wallet signer, with commits that a test can pause, and with sweeps only on request."""

import json
import os
import threading
import traceback
from collections import defaultdict
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import patch

from signers.backups.second_store import SecondStore
from signers.cli import main
from signers.wallets.state_store import StateStore
from signers.wallets.upkeep import Upkeep
from signers.wallets.wallet_disk import WalletDisk

PORT_VARIABLE = "PARKING_PORT"
_WITHOUT_CHECK = patch.object(SecondStore, "require_independent")


def method_server(target, port=0):
    """Return a loopback server on which `POST /name` calls that method of `target` with a JSON list."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            parameters = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            try:
                status, body = 200, json.dumps(getattr(target, self.path[1:])(*parameters))
            except Exception:  # noqa: BLE001 - the caller fails with the traceback
                status, body = 500, traceback.format_exc()
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(body.encode())

    return ThreadingHTTPServer(("127.0.0.1", port), Handler)


@contextmanager
def serving(target):
    """Yield the URL of a running `method_server`."""
    with method_server(target) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class Parking:
    def __init__(self):
        self._wanted, self._released = {}, threading.Event()

    def serve(self, upkeep):
        self.sweep = upkeep.run_once
        method_server(self, int(os.environ[PORT_VARIABLE])).serve_forever()

    def create_as_before(self, is_on):
        """Let the signer create wallets without a second store, as releases up to 0.7.0 did."""
        if is_on:
            _WITHOUT_CHECK.start()
        else:
            _WITHOUT_CHECK.stop()

    def park(self, subject, step):
        self._wanted[subject, step] = threading.Event()

    def await_parking(self, subject, step):
        return self._wanted[subject, step].wait()

    def release(self):
        released, self._wanted, self._released = self._released, {}, threading.Event()
        released.set()

    def reach(self, subject, step):
        released = self._released
        if reached := self._wanted.get((subject, step)):
            reached.set()
            released.wait()


def run():
    parking, locks, save = Parking(), defaultdict(threading.RLock), WalletDisk.save

    def save_in_steps(disk, old, new, *rest):
        subject = new.subject if new.counter > old.counter else None
        parking.reach(subject, "signer copied")
        saved = save(disk, old, new, *rest)
        parking.reach(subject, "signer committed")
        return saved

    with (
        patch.object(WalletDisk, "save", save_in_steps),
        patch.object(Upkeep, "run", lambda upkeep: parking.serve(upkeep)),
        # A parked wallet must not share its lock with another wallet.
        patch.object(StateStore, "lock", lambda _, wallet_id: locks[wallet_id]),
        # The coordinator withholds its copy of the state, so only the two stores protect a revocation.
        patch.object(StateStore, "_verify_witness", lambda *_: None),
    ):
        main()


if __name__ == "__main__":
    run()
