"""The wallet signer: a separate process that holds the server's shares of end-user wallets (R2, R32).

It polls the coordinator for work like any node, verifies each request itself, and joins the users' parties in
rooms. Losing its memory is harmless, because the coordinator offers a ceremony again unless the signer
reports it as running.
"""

import logging
import threading
import time
from base64 import b64encode
from collections.abc import Callable
from hashlib import sha256
from pathlib import Path

from signers import __version__
from signers.coordinator.backoff import BackOff
from signers.coordinator.transport import HttpTransport, TransportError, parse_response
from signers.errors import NodeError, RefusalError
from signers.rooms.errors import CeremonyFailed
from signers.rooms.key_store import NEW, RoomKey, RoomKeyStore
from signers.rooms.keygen_reshare import HelloNotes
from signers.rooms.relay_client import Relay
from signers.store.engine.database import LockTakenOver
from signers.wallets.authorization import authorize_ceremony, require_wallet_owner, verify_token
from signers.wallets.records import WalletRecords
from signers.wallets.rules import WalletRules, load_rules, rules_for
from signers.wallets.sync_messages import Activation, WalletCeremonyRequest, WalletSyncResponse
from signers.wallets.wallet_shares import RoomEmpty, WalletShares
from wire.codec.canonical_json import Json
from wire.node_api.node_api_limits import MAX_REASON, MAX_WAIT_MS
from wire.wallets.wallet_order import RoomInvitation, WalletOperation, WalletOrder

log = logging.getLogger("quorate.wallets")

PATH = "/node/v1/wallets"
# This matches how long the coordinator keeps a ceremony open (R15).
_CEREMONY_TIMEOUT_S = 600.0
_MAX_CEREMONIES = 200
_AT_CAPACITY_PAUSE_S = 0.5
_REPORT_TIMEOUT_S = 60.0
# A poll skips the ceremonies that were running when it began, so it is short while one may be postponed.
_SHORT_WAIT_MS = 2000


class WalletSigner:
    """The main loop of the wallet signer. `keys` is a thread-safe key store for the domain `wallet`."""

    def __init__(
        self,
        keys: RoomKeyStore,
        transport: HttpTransport,
        relay: Relay,
        rules_path: Path,
        prove_party: HelloNotes,
    ) -> None:
        self._wallet_shares = WalletShares(keys, relay, _CEREMONY_TIMEOUT_S, prove_party)
        self._records = WalletRecords(keys.database)
        self._transport, self._rules_path = transport, rules_path
        self._lock = threading.Lock()
        self._running: set[str] = set()
        self._activated: set[str] = set()
        # These are the Unix times at which the requests with empty rooms were first authorized, by
        # `_request_key`.
        self._postponed: dict[bytes, int] = {}

    def run(self, sleep: Callable[[float], None], ensure_lock: Callable[[], None]) -> None:
        """Poll the coordinator until the process is stopped.

        `ensure_lock` confirms that this process still has the database lock (see `NodeDatabase`). Raises
        LockTakenOver.
        """
        back_off = BackOff()
        while True:
            try:
                ensure_lock()
                self.sync_once(_SHORT_WAIT_MS if self._running else MAX_WAIT_MS)
                back_off.succeeded()
            except TransportError as error:
                log.warning("event=unreachable code=%s detail=%s", error.code, error.message)
                sleep(back_off.next_pause())
            except LockTakenOver:
                raise
            except NodeError as error:
                log.error("event=stopped code=%s detail=%s", error.code, error.message)
                sleep(back_off.next_pause())

    def sync_once(self, wait_ms: int) -> None:
        """Poll the coordinator once, and start a thread for each new ceremony. Raises TransportError."""
        activated = tuple(self._activated)
        response = self._send_sync(wait_ms, activated=activated)
        self._activated.difference_update(activated)
        with self._lock:
            oldest = time.time() - _CEREMONY_TIMEOUT_S
            self._postponed = {key: since for key, since in self._postponed.items() if since > oldest}
        for ceremony_id in response.malformed_ids:
            self._report(
                ceremony_id,
                "failed",
                code="malformed_order",
                detail="the wallet signer cannot parse the order",
            )
        for activation in response.activations:
            self._activate(activation)
        for request in response.requests:
            with self._lock:
                if request.ceremony_id in self._running:
                    continue
                full = len(self._running) >= _MAX_CEREMONIES
                if not full:
                    self._running.add(request.ceremony_id)
            if full:
                # The coordinator offers the ceremony again immediately, so pause while other ceremonies
                # finish.
                time.sleep(_AT_CAPACITY_PAUSE_S)
                return
            threading.Thread(target=self._handle_request, args=(request,), daemon=True).start()

    def _handle_request(self, request: WalletCeremonyRequest) -> None:
        """Authorize and run one ceremony, and report its result to the coordinator."""
        order = request.order
        with self._lock:
            # A user can join late, even if the token has expired since the request.
            now = self._postponed.pop(_request_key(request), int(time.time()))
        try:
            rules = load_rules(self._rules_path)
            authorize_ceremony(request, rules, self._records, now)
            certificate = self._run_ceremony(request, rules)
            self._report(request.ceremony_id, "succeeded", certificate=b64encode(certificate).decode())
        except RoomEmpty:
            # This frees the thread. The coordinator offers the ceremony again when the user has joined.
            with self._lock:
                self._postponed[_request_key(request)] = now
        except LockTakenOver:
            # The ceremony will be offered to the process that took over, and `run` ends this process.
            log.error("event=taken_over room=%s", order.room_id)
        except NodeError as error:
            party = error.blamed if isinstance(error, CeremonyFailed) else ""
            log.info("event=ceremony_failed room=%s code=%s", order.room_id, error.code)
            detail = error.message[:MAX_REASON]
            self._report(request.ceremony_id, "failed", code=error.code, detail=detail, party=party)
        except Exception:
            log.exception("event=ceremony_failed room=%s", order.room_id)
            self._report(
                request.ceremony_id,
                "failed",
                code="internal",
                detail="an internal error occurred: see the wallet signer's log",
            )
        finally:
            with self._lock:
                self._running.discard(request.ceremony_id)

    def _run_ceremony(self, request: WalletCeremonyRequest, rules: WalletRules) -> bytes:
        """Run the ceremony with the user's parties. Return the new certificate, or b"" if there is none."""
        order = request.order
        if order.operation.makes_shares and (new_keys := self._wallet_shares.resume(order)):
            return self._confirm_shares(order, new_keys)
        old, new = self._select_parties(order)
        if order.recipient in {key.party_id for key in old}:
            raise RefusalError("export_refused", "the private key cannot be exported to the wallet signer")
        self._wallet_shares.enter_room(order, [*old, *new])
        ids, new_ids = [key.party_id for key in old], [key.party_id for key in new]
        self._report(request.ceremony_id, "joined", server_ids=ids, new_server_ids=new_ids)
        if old:
            self._wallet_shares.wait_for_user(order, old[0])
        if order.operation.makes_shares:
            new_keys = self._wallet_shares.make_shares(RoomInvitation(order, (*ids, *new_ids)), [*old, *new])
            return self._confirm_shares(order, new_keys)
        if order.operation is WalletOperation.SIGN:
            self._wallet_shares.sign(order, old, request.message, allow_older=not rules.is_strict)
        else:
            self._wallet_shares.export(order, old)
        return b""

    def _confirm_shares(self, order: WalletOrder, new_keys: list[RoomKey]) -> bytes:
        """Return the certificate of `new_keys`. For a new wallet, also send it to the user's device."""
        if order.operation is WalletOperation.CREATE:
            self._wallet_shares.send_receipt(order, new_keys[0])
        return new_keys[0].certificate

    def _select_parties(self, order: WalletOrder) -> tuple[list[RoomKey], list[RoomKey]]:
        """Return the server's parties for `order` as two lists: its current parties, and those that join.

        Only a reshare has parties that join. Raises `RefusalError` `wallet_not_active`.
        """
        shares: list[RoomKey] = []
        if order.share_set:
            shares = self._wallet_shares.find_shares(order.wallet_id, order.share_set)
            if not shares:
                raise RefusalError(
                    "wallet_not_active",
                    "the wallet signer does not hold a share of this share set, or has already erased it",
                )
            self._set_active_share_set(order.wallet_id, order.share_set)
        if order.operation not in (WalletOperation.CREATE, WalletOperation.IMPORT, WalletOperation.RESHARE):
            return shares, []
        shares = shares[: order.server_shares]
        # A NEW key with a source is left over from an interrupted refresh, and is not a separate party.
        fresh = [
            key
            for key in self._wallet_shares.keys.owned_by(order.wallet_id)
            if key.state == NEW and not key.source
        ]
        missing = order.server_shares - len(shares)
        fresh += [self._wallet_shares.create_party(order.wallet_id) for _ in range(missing - len(fresh))]
        # Fresh parties are the server's current parties in a new wallet, and the joining ones in a reshare.
        fresh = fresh[:missing]
        return (shares, fresh) if order.share_set else (fresh, [])

    def _activate(self, activation: Activation) -> None:
        """Verify the user's activation of a share set, and erase the sets that it replaces (R26)."""
        try:
            wallet = self._records.find_wallet(activation.wallet_id)
            if wallet is not None and self._wallet_shares.find_shares(
                activation.wallet_id, activation.share_set
            ):
                rules = rules_for(load_rules(self._rules_path), wallet.environment_id)
                token = verify_token(activation.token, wallet.environment_id, rules, int(time.time()))
                require_wallet_owner(self._records, activation.wallet_id, token)
                self._set_active_share_set(activation.wallet_id, activation.share_set)
        except NodeError as error:
            # This is harmless, because the first ceremony that uses the share set also activates it.
            log.info("event=not_activated wallet=%s code=%s", activation.wallet_id, error.code)
        self._activated.add(activation.share_set)

    def _set_active_share_set(self, wallet_id: str, share_set: str) -> None:
        self._records.set_share_set(wallet_id, share_set)
        self._wallet_shares.erase_superseded(wallet_id, share_set)

    def _report(self, ceremony_id: str, state: str, **fields: Json) -> None:
        """Report a ceremony's state to the coordinator, retrying for up to a minute.

        If the report is lost, the coordinator offers the ceremony again.
        """
        report: dict[str, Json] = {"ceremony_id": ceremony_id, "state": state}
        report |= {
            "server_ids": [],
            "new_server_ids": [],
            "certificate": "",
            "code": "",
            "detail": "",
            "party": "",
        }
        back_off, deadline = BackOff(), time.monotonic() + _REPORT_TIMEOUT_S
        while True:
            try:
                self._send_sync(0, reports=(report | fields,))
            except TransportError as error:
                if time.monotonic() < deadline:
                    time.sleep(back_off.next_pause())
                    continue
                log.warning("event=report_lost state=%s code=%s", state, error.code)
            return

    def _send_sync(
        self, wait_ms: int, *, reports: tuple[Json, ...] = (), activated: tuple[str, ...] = ()
    ) -> WalletSyncResponse:
        with self._lock:
            running = sorted(self._running)
        body: dict[str, Json] = {
            "software": __version__,
            "wait_ms": wait_ms,
            "running": running,
            "activated": list(activated),
            "reports": list(reports),
        }
        return parse_response(self._transport.call(PATH, body, wait_ms / 1000), WalletSyncResponse.parse)


def _request_key(request: WalletCeremonyRequest) -> bytes:
    return sha256(request.order.encode() + request.token.encode()).digest()
