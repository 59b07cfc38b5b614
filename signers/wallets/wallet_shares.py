"""The wallet shares held by one side, the user's device or the wallet signer, and their room ceremonies.

Each share is a separate party in the room and runs in its own thread.
"""

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from chains.wallet_chains import WalletChain, get_wallet_chain
from mpc.certificate import Certificate, Statement
from mpc.protocol import BROADCAST
from mpc.signing import Signature
from mpc.xprv import ExtendedPrivateKey
from mpc.xpub import ExtendedPublicKey
from signers.errors import NodeError
from signers.rooms import key_export, signing
from signers.rooms.ceremonies import RoomCeremonies
from signers.rooms.errors import DISAGREEMENT, TIMED_OUT, CeremonyFailed
from signers.rooms.join_room import JoinedRoom, NotesCheck, RoomJoinParams
from signers.rooms.key_store import BOUND, NEW, READY, RoomKey, RoomKeyStore
from signers.rooms.keygen_reshare import HelloNotes
from signers.rooms.party import RoomParty
from signers.rooms.pre_dealing import open_introduction
from signers.rooms.relay_client import Relay, RoomConnection
from signers.rooms.room_channel import RoomChannel
from signers.threads import run_concurrently
from wire.wallets.room import RoomRequest, RoomResponse
from wire.wallets.room_session import is_bound_to_room
from wire.wallets.wallet_order import EMPTY_ROOM_S, ROLE, RoomInvitation, WalletOperation, WalletOrder

_BUSY_TIMEOUT_S = 10.0
_ROUND_RECEIPT = 4
MAX_LONG_WAITS, _LONG_WAIT_S = 16, 120.0
_long_waits = threading.Semaphore(MAX_LONG_WAITS)


class RoomEmpty(Exception):
    """A signal that the user's parties have not joined a room yet. The ceremony has not failed."""


class WalletShares:
    """The wallet shares of one device or wallet signer.

    They are stored as keys of the domain `wallet`, with the wallet ID as each key's owner. `check_order` runs
    before each message of a ceremony, and can raise CeremonyFailed.
    """

    def __init__(
        self,
        keys: RoomKeyStore,
        relay: Relay,
        timeout_s: float,
        hello_notes: HelloNotes | None = None,
        check_order: Callable[[WalletOrder], None] = lambda order: None,
    ) -> None:
        self._check_order = check_order
        self.keys, self._relay, self._timeout_s = keys, relay, timeout_s
        self._ceremonies = RoomCeremonies(keys, lambda: time.time_ns() // 1_000_000, hello_notes=hello_notes)
        self._erase_lock = threading.Lock()

    def create_party(self, wallet_id: str = "") -> RoomKey:
        """Create a party that has no share yet. Other parties list it by its party ID."""
        return self._ceremonies.create(ROLE, wallet_id)

    def find_shares(self, wallet_id: str, share_set: str) -> list[RoomKey]:
        """Return the usable shares of the share set whose hex certificate hash is `share_set`."""
        return [
            key
            for key in self.keys.owned_by(wallet_id)
            if key.state == READY and certified_statement(key).certificate_hash().hex() == share_set
        ]

    def enter_room(self, order: WalletOrder, parties: Sequence[RoomParty]) -> None:
        """Register `parties` in the order's room, without waiting. Raises TransportError."""
        for party in parties:
            self._relay.poll_room(order.room_id, RoomRequest(party.name, party.ticket(order.room_id), -1))

    def wait_for_client_proofs(self, order: WalletOrder, parties: Sequence[RoomParty]) -> None:
        """Wait until each of the user's parties has signed the first message of a creation or an import.

        That message binds the order and the roster, in which this side has `parties`. Raises CeremonyFailed.
        """
        params = RoomJoinParams(self._relay, order.room_id, self._timeout_s, order.encode())
        party_ids = (*order.client_ids, *(party.name for party in parties))
        room = JoinedRoom.join(params, parties[0], domain=self.keys.domain, role=ROLE, party_ids=party_ids)
        if order.operation is WalletOperation.IMPORT:
            channel = open_introduction(room)
        else:
            context = room.params.key_gen_context(
                order.threshold, (order_chain(order).curve,), allow_single=False
            )
            channel = room.open_channel(context.session_id(), context.protocol)
        channel.exchange(0, (), senders=order.client_ids)

    def make_shares(
        self,
        invitation: RoomInvitation,
        keys: Sequence[RoomKey],
        private_key: bytes = b"",
        check_notes: NotesCheck | None = None,
    ) -> list[RoomKey]:
        """Run the order's dealing for the parties of `keys`, and return their new shares.

        The old shares are not deleted. `private_key` is given only by the side that has the key of an import.
        Raises NodeError or CeremonyFailed.
        """
        for key in keys:
            self._require_stored(key.key_id)
            self.keys.update(key, owner=invitation.order.wallet_id)
        return _run_for_each_key(
            keys,
            lambda key: _retry_while_busy(
                lambda: self._run_dealing(
                    invitation, key, private_key if key == keys[0] else b"", check_notes
                )
            ),
        )

    def send_receipt(self, order: WalletOrder, key: RoomKey) -> None:
        """Tell the other parties of a new wallet that `key` has its certificate, and is therefore usable."""
        connection, channel = self._rejoin(order, key)
        # After a restart, the room may have expired, or may already have the receipt.
        with suppress(CeremonyFailed):
            receipt = channel.seal(_ROUND_RECEIPT, {BROADCAST: key.certificate})
            connection.send_and_wait(-1, receipt, lambda _: True, "the receipt was not sent")

    def wait_for_receipt(self, order: WalletOrder, key: RoomKey, sender: str) -> None:
        """Wait for `send_receipt` of the party `sender`. Raises CeremonyFailed."""
        receipts = self._rejoin(order, key)[1].exchange(_ROUND_RECEIPT, (), senders=(sender,))
        if set(receipts.values()) != {key.certificate}:
            raise CeremonyFailed(DISAGREEMENT, "the wallet signer has stored another certificate")

    def resume(self, order: WalletOrder, check_notes: NotesCheck | None = None) -> list[RoomKey]:
        """Finish the order's ceremony if it was interrupted, and return the shares that it created here.

        The list is empty if the ceremony never started. Raises CeremonyFailed if it was abandoned or is still
        unfinished.
        """
        unfinished = [key for key in self.keys.owned_by(order.wallet_id) if key.room == order.room_id]
        try:
            for key in unfinished:
                if key.source and key.state != BOUND:
                    self._require_stored(key.source)
            resumed = _run_for_each_key(
                unfinished,
                lambda key: self._ceremonies.resume(key, self._relay, self._timeout_s, check_notes),
            )
        except NodeError as error:
            raise CeremonyFailed("given_up", f"the ceremony was interrupted: {error.message}") from None
        if any(key.state != READY for key in resumed):
            raise CeremonyFailed(
                "unfinished", resumed[0].message or "the other parties have not finished yet"
            )
        return self.find_shares_from_order(order)

    def find_shares_from_order(self, order: WalletOrder) -> list[RoomKey]:
        """Return the usable shares that the ceremony of `order` created."""
        return [
            key
            for key in self.keys.owned_by(order.wallet_id)
            if key.state == READY
            and is_bound_to_room(
                certified_statement(key).context, room_id=order.room_id, binding=order.encode()
            )
        ]

    def adopt_certificate(self, certificate: bytes) -> list[RoomKey]:
        """Activate and return the pending shares that `certificate` is for.

        This is needed if this side missed the end of a ceremony whose room has expired. The certificate comes
        from the other side. Raises CeremonyFailed `foreign_certificate`.
        """
        adopted = []
        for key in self.keys.all():
            if key.state == BOUND:
                with suppress(CeremonyFailed):
                    adopted.append(self._ceremonies.adopt_certificate(key, certificate))
        if not adopted:
            raise CeremonyFailed("foreign_certificate", "no pending share matches this certificate")
        return adopted

    def sign(self, order: WalletOrder, keys: Sequence[RoomKey], message: str) -> Signature:
        """Sign `message`, whose hash is in `order`, with the shares `keys`.

        Raises NodeError or CeremonyFailed.
        """
        chain = order_chain(order)
        root = _root_key(order, keys[0])
        item = chain.signing_item(message, formatted=order.formatted, root=root)
        results = _run_for_each_key(
            keys,
            lambda key: signing.sign(self.keys, key, self._join_params(order, key), chain.protocol, (item,)),
        )
        return results[0][0]

    def export(self, order: WalletOrder, keys: Sequence[RoomKey]) -> ExtendedPrivateKey | None:
        """Run an export. Return the root private key on the recipient's side, and None on the other (R19).

        Raises NodeError or CeremonyFailed.
        """
        results = _run_for_each_key(
            keys,
            lambda key: key_export.export_private_keys(
                self.keys, key, self._join_params(order, key), order.recipient, recipient_first=True
            ),
        )
        return next((private_keys[0] for private_keys in results if private_keys), None)

    def erase_superseded(self, wallet_id: str, share_set: str) -> None:
        """Erase the wallet's shares that `share_set` has replaced, but not those derived from `share_set`.

        This is safe, because all its parties have signed that they hold their shares (R26).
        """
        # Without the lock, two successors of one set could erase each other.
        with self._erase_lock:
            if active := self.find_shares(wallet_id, share_set):
                for key in self._superseded(wallet_id, certified_statement(active[0])):
                    self.keys.delete(key)

    def _rejoin(self, order: WalletOrder, key: RoomKey) -> tuple[RoomConnection, RoomChannel]:
        """Return a connection and a channel for the finished dealing of `key`."""
        context, deadline = certified_statement(key).context, time.monotonic() + self._timeout_s
        connection = RoomConnection(self._relay, order.room_id, self.keys.load_party(key), deadline)
        roster = tuple(member.node_id for member in context.participants)
        return connection, RoomChannel(connection, roster, context.session_id(), context.protocol)

    def _run_dealing(
        self, invitation: RoomInvitation, key: RoomKey, private_key: bytes, check_notes: NotesCheck | None
    ) -> RoomKey:
        """Run the dealing that the order's operation requires, for one party."""
        order, join_params = invitation.order, self._join_params(invitation.order, key, check_notes)
        party_ids = (*order.client_ids, *invitation.server_ids)
        if order.operation is WalletOperation.REFRESH:
            return self._ceremonies.refresh(key, join_params)
        curves = (order_chain(order).curve,)
        if order.operation is WalletOperation.CREATE:
            return self._ceremonies.key_gen(key, join_params, party_ids, order.threshold, curves)
        if order.operation is WalletOperation.IMPORT:
            dealt = (private_key,) if private_key else ()
            return self._ceremonies.import_key(key, join_params, party_ids, order.threshold, curves, dealt)
        if key.state == NEW:
            return self._ceremonies.join_key(
                key, join_params, party_ids, order.old_threshold, order.threshold
            )
        return self._ceremonies.reshare(key, join_params, party_ids, order.threshold)

    def _join_params(
        self, order: WalletOrder, key: RoomKey, check_notes: NotesCheck | None = None
    ) -> RoomJoinParams:
        def before_send() -> None:
            self._require_stored(key.key_id)
            self._check_order(order)

        # The encoded order binds the session to the operation, wallet, share set, message and room (R32).
        return RoomJoinParams(
            self._relay, order.room_id, self._timeout_s, order.encode(), before_send, check_notes
        )

    def _require_stored(self, key_id: str) -> None:
        """Raise CeremonyFailed if the key was erased after its ceremony had loaded it.

        The other side takes each message as evidence that this side still stores the share set (R26).
        """
        with self._erase_lock:
            if not self.keys.database.rows("SELECT 1 FROM local_keys WHERE key_id = ?", (key_id,)):
                raise CeremonyFailed("wallet_not_active", "the share set was replaced during the ceremony")

    def _superseded(self, wallet_id: str, active: Statement) -> list[RoomKey]:
        """Return the wallet's keys that the share set `active` has replaced, including unfinished keys."""

        def is_kept(key: RoomKey) -> bool:
            own = (
                certified_statement(key) if key.certificate else self.keys.load_unchecked_share(key).statement
            )
            # The coordinator can create a second key under a wallet's ID, which replaces no share of the
            # first.
            is_other_key = own.curves[0].root_key != active.curves[0].root_key
            return own == active or own.context.epoch > active.context.epoch or is_other_key

        keys = self.keys.owned_by(wallet_id)
        kept_ids = {"", *(key.key_id for key in keys if key.share and is_kept(key))}
        # A key without a share stays as long as its source does.
        return [key for key in keys if (key.key_id if key.share else key.source) not in kept_ids]


def wait_for_user(relay: Relay, room_id: str, party: RoomParty, round: int = -1) -> RoomResponse:
    """Wait for a room to fill, and return it with any messages of `round`.

    Only a few rooms are watched for longer than some seconds, so absent users cannot occupy the signer.
    Raises RoomEmpty or CeremonyFailed.
    """

    def join(seconds: float) -> RoomResponse:
        connection = RoomConnection(relay, room_id, party, time.monotonic() + seconds)
        try:
            return connection.send_and_wait(
                round, (), lambda room: len(room.parties) == room.size, "no user joined"
            )
        except CeremonyFailed as error:
            raise (RoomEmpty() if error.code == TIMED_OUT else error) from None

    with suppress(RoomEmpty):
        return join(EMPTY_ROOM_S)
    if not _long_waits.acquire(blocking=False):
        raise RoomEmpty
    try:
        return join(_LONG_WAIT_S)
    finally:
        _long_waits.release()


def _retry_while_busy[T](function: Callable[[], T]) -> T:
    """Call `function`, and retry for a while if an abandoned ceremony still locks the key.

    Raises NodeError.
    """
    deadline = time.monotonic() + _BUSY_TIMEOUT_S
    while True:
        try:
            return function()
        except NodeError as error:
            if error.code != "busy" or time.monotonic() > deadline:
                raise
            time.sleep(0.05)


def certified_statement(key: RoomKey) -> Statement:
    """Return the statement that all parties signed in the certificate of a usable key."""
    return Certificate.parse(key.certificate).statement


def order_chain(order: WalletOrder) -> WalletChain:
    """Return the chain of the order's wallet. Raises ChainError."""
    return get_wallet_chain(order.chain, order.address_type, imported=order.imported)


def wallet_address(order: WalletOrder, key: RoomKey) -> str:
    """Derive the wallet's address from this side's own share, without trusting the coordinator (R3)."""
    return order_chain(order).derive_address(_root_key(order, key))


def _root_key(order: WalletOrder, key: RoomKey) -> ExtendedPublicKey:
    result = certified_statement(key).result(order_chain(order).curve)
    return ExtendedPublicKey(result.curve, result.root_key, result.chain_code)


def _run_for_each_key[T](keys: Sequence[RoomKey], function: Callable[[RoomKey], T]) -> list[T]:
    """Call `function` for all keys concurrently, because their parties wait for each other in the room.

    If any calls fail, the error of the first failed key is raised.
    """
    return [future.result() for future in run_concurrently([partial(function, key) for key in keys])]
