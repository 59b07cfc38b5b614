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
from contextlib import suppress
from dataclasses import replace
from functools import partial
from hashlib import sha256
from pathlib import Path

from mpc.encoding import tagged_hash
from signers import __version__
from signers.backups.second_store import StoreDown
from signers.coordinator.backoff import BackOff
from signers.coordinator.transport import HttpTransport, TransportError, parse_response
from signers.errors import NodeError, RefusalError
from signers.rooms.errors import CeremonyFailed
from signers.rooms.key_store import NEW, RoomKey
from signers.rooms.party import RoomParty
from signers.rooms.relay_client import Relay
from signers.store.engine.database import LockTakenOver
from signers.store.store import clock
from signers.wallets.authorization import authorize_ceremony, require_wallet_owner, verify_token
from signers.wallets.records import WalletRecords
from signers.wallets.rules import load_rules, rules_for
from signers.wallets.state_room import StateRoom
from signers.wallets.state_store import StateStore
from signers.wallets.stored_wallet import StoredWallet
from signers.wallets.sync_messages import Activation, RoomOffer, WalletCeremonyRequest, WalletSyncResponse
from signers.wallets.upkeep import Upkeep
from signers.wallets.wallet_shares import RoomEmpty, WalletShares, certified_statement, wait_for_user
from wire.codec.canonical_json import Json
from wire.node_api.node_api_limits import MAX_REASON, MAX_WAIT_MS
from wire.wallets.signer_proof import make_signer_proof
from wire.wallets.user_token import UserToken
from wire.wallets.wallet_order import ROLE, RoomInvitation, WalletOperation, WalletOrder
from wire.wallets.wallet_report import MAX_LISTED_SETS, ListedSet, Listing
from wire.wallets.wallet_state import Opening, Operation

log = logging.getLogger("quorate.wallets")

PATH = "/node/v1/wallets"
# This matches how long the coordinator keeps a ceremony open (R15).
_CEREMONY_TIMEOUT_S = 600.0
_MAX_CEREMONIES = 200
_AT_CAPACITY_PAUSE_S = 0.5
_REPORT_TIMEOUT_S = 60.0
# A poll skips the ceremonies that were running when it began, so it is short while one may be postponed.
_SHORT_WAIT_MS = 2000


class _Rollback(Exception):
    """A signal that undoes a transaction."""


class WalletSigner:
    """The main loop of the wallet signer, and its ceremonies under rules 1."""

    def __init__(self, store: StateStore, transport: HttpTransport, relay: Relay, rules_path: Path) -> None:
        keys, identity = store.disk.keys, store.identity
        prove_party = partial(
            make_signer_proof, identity.signing_key + identity.encryption_key, identity.sign
        )
        self._wallet_shares = WalletShares(
            keys, relay, _CEREMONY_TIMEOUT_S, prove_party, self._check_still_live
        )
        self._store, self._relay = store, relay
        self.upkeep = Upkeep(store, transport, rules_path)
        self._records = WalletRecords(keys.database)
        self._transport, self._rules_path = transport, rules_path
        self._lock = threading.Lock()
        self._running: set[str] = set()
        self._activated: set[str] = set()
        # These are the Unix times at which the requests with empty rooms were first authorized, by
        # `_request_key`.
        self._postponed: dict[bytes, int] = {}
        # Dynamic's call has told the user of these empty rooms' new share sets, so their parties must stay.
        self._left_rooms: dict[Opening, tuple[float, StateRoom]] = {}

    def run(self, sleep: Callable[[float], None], ensure_lock: Callable[[], None]) -> None:
        """Poll the coordinator until the process is stopped.

        `ensure_lock` confirms that this process still has the database lock (see `NodeDatabase`). Raises
        LockTakenOver.
        """
        threading.Thread(target=self.upkeep.run, daemon=True).start()
        back_off = BackOff()
        while True:
            try:
                ensure_lock()
                self.sync_once(_SHORT_WAIT_MS if self._running else MAX_WAIT_MS)
                back_off.succeeded()
            except TransportError as error:
                log.warning("event=unreachable code=%s detail=%s", error.code, error.message)
                # The coordinator may return with an older database.
                self.upkeep.request_sweep()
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
            self._left_rooms = {key: left for key, left in self._left_rooms.items() if left[0] > oldest}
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

    def _handle_request(self, request: WalletCeremonyRequest | RoomOffer) -> None:
        """Authorize and run one ceremony, and report its result to the coordinator."""
        order = request.opening if isinstance(request, RoomOffer) else request.order
        try:
            result = self._run_room(request) if isinstance(request, RoomOffer) else self._run_order(request)
            self._report(request.ceremony_id, "succeeded", **result)
        except RoomEmpty:
            # This frees the thread. The coordinator offers the ceremony again when the user has joined.
            log.info("event=room_empty room=%s", order.room_id)
        except LockTakenOver:
            # The ceremony will be offered to the process that took over, and `run` ends this process.
            log.error("event=taken_over room=%s", order.room_id)
        except NodeError as error:
            party = error.blamed if isinstance(error, CeremonyFailed) else ""
            cause = error.cause if isinstance(error, StoreDown) else ""
            log.info("event=ceremony_failed room=%s code=%s detail=%s", order.room_id, error.code, cause)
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

    def _run_room(self, offer: RoomOffer) -> dict[str, Json]:
        """Run an operation under rules 2, and return the fields of its last report."""
        with self._lock:
            _, room = self._left_rooms.pop(offer.opening, (0.0, None))
        if offer.is_open and not room:
            raise CeremonyFailed("given_up", "the wallet signer has left this room: start again")
        room = room or StateRoom(offer, self._store, self._rules_path, self.upkeep)
        if offer.opening.operation is Operation.STATUS:
            return {"hello": room.hello}
        parties = [] if offer.opening.nonce else room.list_parties()
        announce = partial(self._report, offer.ceremony_id, "joined", hello=room.hello, server_ids=parties)
        try:
            room.run(self._relay, _CEREMONY_TIMEOUT_S, announce)
        except RoomEmpty:
            if offer.opening.operation is Operation.REFRESH and not offer.opening.nonce:
                with self._lock:
                    self._left_rooms[offer.opening] = time.time(), room
            raise
        return {}

    def _run_order(self, request: WalletCeremonyRequest) -> dict[str, Json]:
        """Run a ceremony under rules 1, and return the fields of its last report."""
        with self._lock:
            # A user can join late, even if the token has expired since the request.
            now = self._postponed.pop(_request_key(request), int(time.time()))
        try:
            return {"certificate": b64encode(self._run_ceremony(request, now)).decode()}
        except RoomEmpty:
            with self._lock:
                self._postponed[_request_key(request)] = now
            raise

    def _run_ceremony(self, request: WalletCeremonyRequest, now: int) -> bytes:
        """Run the ceremony with the user's parties. Return the new certificate, or b"" if there is none."""
        order, rules, keys = request.order, load_rules(self._rules_path), self._wallet_shares.keys
        authorize = partial(authorize_ceremony, request, rules, self._records, now)
        wallet = self._store.load(order.wallet_id, request.witness)
        with suppress(_Rollback), keys.database.transaction():
            token = authorize()
            _require_live(wallet, order.share_set)
            if wallet.is_frozen and order.operation.makes_shares:
                raise StoreDown
            if not order.share_set:
                # Nothing is stored for a new wallet until the user's parties have proved their keys.
                raise _Rollback
        if not order.share_set:
            # A network mount can take seconds to answer, so this is outside the transaction.
            self._store.second.require_independent()
        if order.operation.makes_shares and (new_keys := self._wallet_shares.resume(order)):
            return self._confirm_shares(request, new_keys)
        own = (
            self._join_wallet(request)
            if order.share_set
            else self._join_new_wallet(request, token, authorize)
        )
        if order.operation.makes_shares:
            invitation = RoomInvitation(order, tuple(key.party_id for key in own))
            return self._confirm_shares(request, self._wallet_shares.make_shares(invitation, own))
        if order.operation is WalletOperation.SIGN:
            self._wallet_shares.sign(order, own, request.message)
        else:
            self._wallet_shares.export(order, own)
            # This copies the mark of the export to the second store.
            self._store.load(order.wallet_id)
        return b""

    def _join_wallet(self, request: WalletCeremonyRequest) -> list[RoomKey]:
        """Join the room of an existing wallet, and return the server's keys. Only a reshare adds parties."""
        order, keys = request.order, self._wallet_shares.keys
        old, new = self._set_active_share_set(order.wallet_id, order.share_set), []
        if order.recipient in {key.party_id for key in old}:
            raise RefusalError("export_refused", "the private key cannot be exported to the wallet signer")
        if order.operation is WalletOperation.RESHARE:
            old = old[: order.server_shares]
            missing = order.server_shares - len(old)
            # A NEW key with a source is left over from an interrupted refresh, and is not a separate party.
            new = [key for key in keys.owned_by(order.wallet_id) if key.state == NEW and not key.source][
                :missing
            ]
            new += [self._wallet_shares.create_party(order.wallet_id) for _ in range(missing - len(new))]
        self._enter_room(request, [*map(keys.load_party, old)], [*map(keys.load_party, new)])
        return [*old, *new]

    def _join_new_wallet(
        self, request: WalletCeremonyRequest, token: UserToken, authorize: Callable[[], object]
    ) -> list[RoomKey]:
        """Join the room of a creation or an import, and store its owner and keys after the user's proofs."""
        order, keys = request.order, self._wallet_shares.keys
        parties = [self._derive_party(order, token, number) for number in range(order.server_shares)]
        self._enter_room(request, parties, [])
        self._wallet_shares.wait_for_client_proofs(order, parties)
        with self._store.lock(order.wallet_id), keys.database.transaction():
            authorize()
            stored = {key.party_id: key for key in keys.owned_by(order.wallet_id)}
            return [
                stored.get(x.name) or keys.create(ROLE, order.wallet_id, clock(), party=x) for x in parties
            ]

    def _derive_party(self, order: WalletOrder, token: UserToken, number: int) -> RoomParty:
        """Return a party that the signer finds again after a restart, without having stored it."""
        tag, owner = "quorate/wallet-party/v1", (token.issuer.encode(), token.subject.encode())
        seed = tagged_hash(tag, self._store.identity.secret(), order.encode(), *owner, bytes([number]))
        return RoomParty(tagged_hash(tag, b"\0", seed) + tagged_hash(tag, b"\1", seed))

    def _enter_room(self, request: WalletCeremonyRequest, old: list[RoomParty], new: list[RoomParty]) -> None:
        """Enter the room with the current and the joining parties, report that, and wait for the user."""
        if not old:
            raise RefusalError("malformed_order", "the order gives the wallet signer no share")
        self._wallet_shares.enter_room(request.order, [*old, *new])
        ids, new_ids = [party.name for party in old], [party.name for party in new]
        self._report(request.ceremony_id, "joined", server_ids=ids, new_server_ids=new_ids)
        wait_for_user(self._relay, request.order.room_id, old[0])

    def _confirm_shares(self, request: WalletCeremonyRequest, new_keys: list[RoomKey]) -> bytes:
        """Commit `new_keys` and return their certificate. For a new wallet, also send it to the device."""
        order, share_set = request.order, certified_statement(new_keys[0]).certificate_hash().hex()
        with self._store.lock(order.wallet_id):
            # Loading copies the new shares, and they are not live unless that has succeeded.
            wallet = self._store.load(order.wallet_id)
            _require_live(wallet, share_set)
            if request.new_set_id:
                listing = wallet.listing or Listing(order.chain, order.address_type, order.imported)
                sets = [each for each in listing.sets if each.hash in wallet.hashes - {share_set}]
                listing = replace(
                    listing, sets=(*sets[: MAX_LISTED_SETS - 1], ListedSet(share_set, request.new_set_id))
                )
                self._store.commit(wallet, replace(wallet, listing_text=listing.encode().decode()))
        if order.operation is WalletOperation.CREATE:
            for key in new_keys:
                self._wallet_shares.send_receipt(order, key)
        return new_keys[0].certificate

    def _check_still_live(self, order: WalletOrder) -> None:
        """Stop a room whose share is still stored although it was replaced, as while the store is down."""
        wallet = self._store.disk.read_head(order.wallet_id)
        if wallet.state or wallet.dirty:
            _require_live(self._store.disk.read(order.wallet_id), order.share_set)

    def _activate(self, activation: Activation) -> None:
        """Verify the user's activation of a share set, and erase the sets that it replaces (R26)."""
        try:
            wallet = self._store.load(activation.wallet_id)
            rules = rules_for(load_rules(self._rules_path), wallet.environment_id)
            token = verify_token(activation.token, wallet.environment_id, rules, int(time.time()))
            require_wallet_owner(self._records, activation.wallet_id, token)
            _require_live(wallet, activation.share_set)
            self._set_active_share_set(activation.wallet_id, activation.share_set)
        except LockTakenOver:
            raise
        except NodeError as error:
            log.warning("event=not_activated wallet=%s code=%s", activation.wallet_id, error.code)
            self._send_sync(0, reports=({"not_activated": activation.share_set},))
            return
        self._activated.add(activation.share_set)

    def _set_active_share_set(self, wallet_id: str, share_set: str) -> list[RoomKey]:
        """Activate a share set, and return its keys. The sets that it replaces are erased in both stores."""
        with self._store.lock(wallet_id):
            wallet = self._store.disk.read_head(wallet_id)
            if wallet.share_set != share_set:
                wallet = self._store.load(wallet_id)
                _require_live(wallet, share_set)
                try:
                    self.upkeep.copies.exchange(wallet, new_set=share_set)
                    wallet = self._store.commit(wallet, replace(wallet, share_set=share_set))
                except StoreDown:
                    # After a lost disk, the coordinator could activate a rival, and so erase this set (R26).
                    if wallet.has_copied_rival(share_set):
                        raise
                    self.upkeep.copies.keep_on_disk(wallet, share_set)
                    wallet = self._store.restrict(wallet, replace(wallet, share_set=share_set))
            if not wallet.dirty:
                # The commit has erased the usable keys, and this erases the unfinished ones.
                self._wallet_shares.erase_superseded(wallet_id, wallet.share_set)
            return self._wallet_shares.find_shares(wallet_id, share_set)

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


def _require_live(wallet: StoredWallet, share_set: str) -> None:
    """Raise NodeError unless the wallet is under rules 1, and may use `share_set` if that is not empty."""
    if wallet.state:
        raise CeremonyFailed("wallet_upgraded", "this wallet has moved to the new rules: use `openWallet`")
    if share_set and share_set not in wallet.pruned().hashes:
        raise CeremonyFailed(
            "wallet_not_active",
            "the wallet signer does not hold a share of this share set, or has already erased it",
        )
    if wallet.is_frozen and share_set not in {"", wallet.share_set, *wallet.copied}:
        raise StoreDown


def _request_key(request: WalletCeremonyRequest) -> bytes:
    return sha256(request.order.encode() + request.token.encode()).digest()
