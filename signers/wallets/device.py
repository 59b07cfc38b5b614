"""The client's party: a user's device that joins rooms with its own shares of a wallet.

A room states its purpose, but that is only the coordinator's claim. The device therefore takes part only in
operations that cannot take the wallet away from its user, and signs only the message that the user gave it.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from hashlib import sha256

from mpc.signing import Signature
from signers.errors import NodeError
from signers.rooms.key_store import NEW, RoomKey, RoomKeyStore
from signers.rooms.relay_client import HttpRelay
from signers.wallets.chain_key_formats import format_chain_private_key, parse_chain_private_key
from signers.wallets.wallet_shares import WalletShares, certified_statement, order_chain, wallet_address
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.wallets.signer_proof import is_signer_proof
from wire.wallets.wallet_order import RoomInvitation, WalletOperation, WalletOrder


@dataclass(frozen=True)
class DeviceParams:
    """What the user allows the device to do in a room.

    * `message` is the message to sign, or None for no signature.
    * `formatted` means that `message` is the hex of the exact bytes to sign.
    * `own` lists the IDs of parties on the user's other devices.
    * `private_key` is a key to import, in a format of the chain's wallets.
    * `export` allows the complete private key to be exported to this device.
    * `ed25519_hex` is described in `signers.private_key_formats`.
    * `signer` is the wallet signer's node ID, which must not come from the coordinator.
    """

    message: str | None = None
    formatted: bool = False
    own: tuple[str, ...] = ()
    private_key: str = field(default="", repr=False)
    export: bool = False
    ed25519_hex: str | None = None
    signer: str = ""


@dataclass(frozen=True)
class DeviceResult:
    """The result of a ceremony on the device.

    `share_set` is the hex certificate hash of the new share set, or of the set that signed or exported.
    """

    order: WalletOrder
    address: str
    share_set: str
    signature: Signature | None = None
    private_key: str = field(default="", repr=False)


class WalletDevice:
    """The wallet operations of one device.

    `keys` is a thread-safe key store for the domain `wallet`. `show` displays a line that the user should
    read before a key is imported.
    """

    def __init__(
        self,
        keys: RoomKeyStore,
        relay: HttpRelay,
        timeout_s: float,
        show: Callable[[str], None] = lambda line: None,
    ) -> None:
        self._relay, self._show = relay, show
        self._wallet_shares = WalletShares(keys, relay, timeout_s)

    def create_parties(self, count: int) -> list[str]:
        """Create `count` parties, and return their IDs for `clientKeygenIds` of a new wallet or a reshare."""
        return [self._wallet_shares.create_party().party_id for _ in range(count)]

    def join(self, room_id: str, params: DeviceParams) -> DeviceResult:
        """Join a room and take part in its operation, if `params` allows it.

        Calling this again after a crash resumes the ceremony or returns its result. Raises NodeError or
        CeremonyFailed.
        """
        invitation = self._fetch_invitation(room_id)
        order = invitation.order
        if order.operation is WalletOperation.SIGN:
            return self._sign(invitation, params)
        if order.operation is WalletOperation.EXPORT:
            return self._export(invitation, params)
        private_key = self._private_key_to_import(order, params)
        known = self._known_parties(order, params)
        check_notes = partial(_check_stranger, params.signer, known)
        new_keys = self._wallet_shares.resume(order, check_notes)
        if not new_keys:
            keys = self._invited_parties(order)
            _check_roster(invitation, keys, params, known)
            new_keys = self._wallet_shares.make_shares(invitation, keys, private_key, check_notes)
        if order.operation is WalletOperation.CREATE:
            # Money must not reach the address before the signer has its share in both of its stores.
            self._wallet_shares.wait_for_receipt(
                order, new_keys[0], _signer_party(invitation, new_keys[0], known)
            )
        self._erase_replaced_shares(order)
        share_set = certified_statement(new_keys[0]).certificate_hash().hex()
        return DeviceResult(order, wallet_address(order, new_keys[0]), share_set)

    def adopt_certificate(self, certificate: bytes) -> str:
        """Activate the pending shares that `certificate` is for, and return its hash in hex.

        This is needed if a ceremony finished while the device was offline, and its room has expired. The
        coordinator shows the certificate with the ceremony. Raises CeremonyFailed `foreign_certificate`.
        """
        key, *_ = self._wallet_shares.adopt_certificate(certificate)
        return certified_statement(key).certificate_hash().hex()

    def _sign(self, invitation: RoomInvitation, params: DeviceParams) -> DeviceResult:
        order = invitation.order
        if params.message is None:
            raise NodeError(
                "message_missing",
                "this room is for signing: provide the message, because the device signs only a message"
                " that you give it",
            )
        expected = (sha256(params.message.encode()).hexdigest(), params.formatted)
        if expected != (order.message_hash, order.formatted):
            raise NodeError(
                "other_message", "this room is for signing a different message from the one that you provided"
            )
        shares = self._select_shares(invitation)
        signature = self._wallet_shares.sign(order, shares, params.message)
        self._erase_replaced_shares(order)
        return DeviceResult(order, wallet_address(order, shares[0]), order.share_set, signature)

    def _export(self, invitation: RoomInvitation, params: DeviceParams) -> DeviceResult:
        order = invitation.order
        shares = self._select_shares(invitation)
        if not params.export or order.recipient not in {key.party_id for key in shares}:
            # Whoever receives the key controls the wallet.
            raise NodeError(
                "export_refused",
                "this room is for exporting the private key: you must allow the export, and the recipient"
                " must be this device",
            )
        root = self._wallet_shares.export(order, shares)
        private_key = format_chain_private_key(order_chain(order), root) if root else ""
        return DeviceResult(order, wallet_address(order, shares[0]), order.share_set, private_key=private_key)

    def _select_shares(self, invitation: RoomInvitation) -> list[RoomKey]:
        """Return as many of this device's shares as are needed, with the server's, to reach the threshold.

        The share of an export's recipient comes first.
        """
        order = invitation.order
        shares = sorted(self._require_shares(order), key=lambda key: key.party_id != order.recipient)
        return shares[: certified_statement(shares[0]).context.threshold - len(invitation.server_ids)]

    def _fetch_invitation(self, room_id: str) -> RoomInvitation:
        text = self._relay.fetch_purpose(room_id)
        if not text:
            raise NodeError(
                "no_invitation", "the room has no invitation yet, because the wallet signer has not joined it"
            )
        try:
            invitation = RoomInvitation.parse(text.encode())
        except (WireError, CanonicalError) as error:
            raise NodeError(
                "bad_invitation",
                f"the room's invitation is invalid, or its wallet follows rules 2 and needs the browser"
                f" wallet: {error}",
            ) from None
        if invitation.order.room_id != room_id:
            raise NodeError("bad_invitation", "the room's invitation belongs to another room")
        return invitation

    def _require_shares(self, order: WalletOrder) -> list[RoomKey]:
        shares = self._wallet_shares.find_shares(order.wallet_id, order.share_set)
        if not shares:
            raise NodeError(
                "no_share",
                f"this device holds no share of the requested share set of wallet {order.wallet_id}",
            )
        return shares

    def _invited_parties(self, order: WalletOrder) -> list[RoomKey]:
        """Return this device's parties among those that `order` lists. Raises NodeError `not_invited`."""
        keys = self._require_shares(order) if order.share_set else []
        keys += [key for key in self._wallet_shares.keys.owned_by("") if key.state == NEW]
        invited = [key for key in keys if key.party_id in order.client_ids]
        if not invited:
            raise NodeError("not_invited", "none of the wallet's parties is on this device")
        return invited

    def _known_parties(self, order: WalletOrder, params: DeviceParams) -> set[str]:
        """Return the user's own parties, and the holders of the share set that the order replaces."""
        keys = self._wallet_shares.keys
        sources = self._wallet_shares.find_shares(order.wallet_id, order.share_set)
        holders = (each.node_id for key in sources for each in certified_statement(key).context.participants)
        own = (key.party_id for owner in ("", order.wallet_id) for key in keys.owned_by(owner))
        return {*params.own, *own, *holders}

    def _private_key_to_import(self, order: WalletOrder, params: DeviceParams) -> bytes:
        """Return the scalar to import, or b"" if the order is not an import.

        Raises NodeError if the user asked for a different operation than the order.
        """
        imports = order.operation is WalletOperation.IMPORT
        if params.message is not None or params.export or bool(params.private_key) != imports:
            raise NodeError(
                "other_purpose",
                f"this room is for the operation `{order.operation}`, which does not match your options",
            )
        if not imports:
            return b""
        key = parse_chain_private_key(order_chain(order), params.private_key, params.ed25519_hex)
        self._show(key.describe())
        owners = {existing.owner for existing in self._wallet_shares.keys.with_root_key(key.public_key)}
        for wallet_id in sorted(owners - {order.wallet_id}):
            self._show(f"Wallet {wallet_id} already has this key.")
        return key.secret

    def _erase_replaced_shares(self, order: WalletOrder) -> None:
        # The wallet signer took part with this share set, so it is active, and the sets that it replaced can
        # be erased (R26).
        if order.share_set:
            self._wallet_shares.erase_superseded(order.wallet_id, order.share_set)


def _check_roster(
    invitation: RoomInvitation, keys: list[RoomKey], params: DeviceParams, known: set[str]
) -> None:
    """Raise NodeError if a stranger would get a share, or others could sign without the user (R1, R32)."""
    order = invitation.order
    everyone = {*order.client_ids, *invitation.server_ids}
    others = everyone - {key.party_id for key in keys} - set(params.own)
    if len(others) >= order.threshold:
        raise NodeError(
            "too_many_others",
            f"{len(others)} parties are not on this device, and {order.threshold} of them could sign without"
            " it. If some of them are on your other devices, list them as your own parties",
        )
    if strangers := set(order.client_ids) - known:
        raise NodeError(
            "unknown_party",
            f"the party {min(strangers)} would get a share: if it is on another of your devices, list it"
            " with --own",
        )
    if not params.signer and not everyone <= known:
        raise NodeError(
            "signer_missing",
            "a new party of the wallet signer must prove itself: give the signer's node ID with --signer, as"
            " `quorate-signer info` prints it there",
        )


def _check_stranger(signer: str, known: set[str], session_id: bytes, party_id: str, notes: bytes) -> None:
    """Raise NodeError unless a party is known, or proves that it is the pinned wallet signer's (R32)."""
    if party_id not in known and not is_signer_proof(signer, session_id, party_id, notes):
        raise NodeError(
            "wrong_signer",
            f"the party {party_id} did not prove that it belongs to the wallet signer: check --signer",
        )


def _signer_party(invitation: RoomInvitation, key: RoomKey, known: set[str]) -> str:
    """Return a holder of a new wallet that has proved itself as the wallet signer's. Raises NodeError."""
    proved = {each.node_id for each in certified_statement(key).context.participants} - known
    for party_id in invitation.server_ids:
        if party_id in proved:
            return party_id
    raise NodeError("bad_invitation", "the room's invitation gives the wallet signer no share")
