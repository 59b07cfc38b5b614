"""The wallet signer's side of one operation under rules 2 (R32, docs/specification/protocol.md).

Until the device has proved a live share, the signer sends only its hello, and stores nothing for the caller.
Nothing that has begun is resumed: after a failure, the device asks for the state and starts again.
"""

import json
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path

from chains.wallet_chains import ChainError, get_wallet_chain
from mpc.certificate import is_signed
from mpc.errors import BannedParticipant, MPCError
from mpc.export import ExportContext, seal_shares
from mpc.keyshare import KeyShare
from mpc.pairs import Pairs
from mpc.protocol import BROADCAST
from mpc.signing import SIGN_ECDSA, SigningContext, SigningMachine, SigningStep
from mpc.xpub import ExtendedPublicKey
from signers.backups.second_store import StoreDown
from signers.errors import NodeError, RefusalError
from signers.rooms.errors import RELAY_CHEATS, CeremonyFailed
from signers.rooms.join_room import to_ceremony_failure
from signers.rooms.key_store import RoomKey
from signers.rooms.party import RoomParty
from signers.rooms.relay_client import Relay, RoomConnection
from signers.rooms.room_channel import RoomChannel
from signers.store.engine.database import LockTakenOver
from signers.store.store import clock
from signers.wallets import pair_protocols, state_rules
from signers.wallets.authorization import require_right, signing_right, unknown_wallet, verify_token
from signers.wallets.pair_protocols import HeldSet
from signers.wallets.records import WalletRecords
from signers.wallets.rules import load_rules, rules_for
from signers.wallets.state_store import StateStore
from signers.wallets.stored_wallet import HAS_STATE, StoredKey, StoredWallet, root_key_of
from signers.wallets.sync_messages import RoomOffer
from signers.wallets.upkeep import Upkeep
from signers.wallets.wallet_shares import wait_for_user
from wire.codec.canonical_json import CanonicalError, canonical_bytes
from wire.codec.fields import WireError
from wire.wallets import wallet_state
from wire.wallets.room import parse_party_id
from wire.wallets.wallet_order import DOMAIN
from wire.wallets.wallet_state import (
    BACKUP,
    DeviceOrder,
    Hello,
    Operation,
    ProvedOrder,
    SavedSets,
    WalletState,
)

# The rights in wallets.toml. That of a signature depends on the order, and the other operations need none.
_RIGHTS = dict.fromkeys((Operation.UPGRADE, Operation.RESTORE, Operation.BACKUP), "refresh") | {
    Operation.CREATE: "create",
    Operation.EXPORT: "export",
}


class StateRoom:
    """One operation. The constructor checks the offer and makes the `hello`, or raises `NodeError`."""

    def __init__(self, offer: RoomOffer, store: StateStore, rules_path: Path, upkeep: Upkeep) -> None:
        self._offer, self._store, self._rules_path = offer, store, rules_path
        self._publish, self._copies = upkeep.publish, upkeep.copies
        self._opening = opening = offer.opening
        self._operation, self._id, self._disk = opening.operation, opening.wallet_id, store.disk
        try:
            self._chain = get_wallet_chain(opening.chain, opening.address_type)
        except ChainError as error:
            raise RefusalError(error.code, str(error)) from None
        self._authenticate()
        self._shown = wallet = store.load(self._id, offer.witness)
        self._check_owner(wallet)
        named = (each.hash for each in wallet.live_sets.values() if each.id == opening.share_set_id)
        self._check_right(wallet, next(named, ""))
        if self._operation is Operation.CREATE:
            store.second.require_independent()
        is_down = wallet.is_frozen or not store.needs_copies
        if is_down and (self._operation.deals or self._operation is Operation.GUARD):
            raise StoreDown
        self._party = RoomParty.generate()
        self._new_parties = [RoomParty.generate() for _ in self._operation.deals]
        held = wallet.pruned().hashes
        hello = Hello(
            opening=opening.encode().decode(),
            party="" if self._operation is Operation.STATUS else self._party.name,
            new_parties=tuple(party.name for party in self._new_parties),
            state=wallet.state_text,
            held=tuple(sorted(held & {each.hash for each in wallet.state.sets} if wallet.state else held)),
            stale=self._stale_sets(wallet),
            blocked=tuple(sorted(wallet.blocked)),
        )
        self.hello = store.sign(hello)
        self._proved_backup = ""
        if wallet.subject and (wallet.state_text != offer.witness or self._id in upkeep.wanted):
            # The coordinator may have been restored, and a new device is about to ask it for the backup.
            self._publish([self._id])

    def list_parties(self) -> list[str]:
        """Return the signer's parties in the device sets that the opening allows."""
        wallet, named = self._shown, self._opening.share_set_id
        sets = (each for each in wallet.live_sets.values() if each.kind != BACKUP and named in ("", each.id))
        return [RoomParty(key.party).name for each in sets for key in wallet.keys_of(each.hash)]

    def run(self, relay: Relay, timeout_s: float, announce: Callable[[], object]) -> None:
        """Let `announce` report the hello, and serve the device. Raises RoomEmpty or `NodeError`."""
        room_id, party = self._opening.room_id, self._party
        announce()
        joined = wait_for_user(relay, room_id, party, wallet_state.ROUND_ORDER)
        roster = joined.parties
        if len(roster) != 2 or party.name not in roster:
            raise CeremonyFailed(RELAY_CHEATS, "the room is not for this party and one other")
        # Any party is accepted, because only the proof gives authority.
        (self._peer,) = set(roster) - {party.name}
        self._connection = RoomConnection(relay, room_id, party, time.monotonic() + timeout_s)
        channel_id = wallet_state.channel_id(self.hello, self._peer)
        self._channel = RoomChannel(self._connection, roster, channel_id, wallet_state.PROTOCOL)
        try:
            (order,) = self._channel.exchange(wallet_state.ROUND_ORDER, (), polled=joined).values()
            self._serve(self._admit(order))
        except LockTakenOver:
            raise
        except (NodeError, MPCError) as error:
            failure = to_ceremony_failure(error, lambda _: self._peer)
        except (WireError, CanonicalError, ChainError) as error:
            failure = CeremonyFailed("malformed_order", str(error))
        else:
            return
        self._channel.send_abort(0, failure)
        raise failure

    def _serve(self, key: StoredKey | None) -> None:
        held = HeldSet(RoomParty(key.party), KeyShare.parse(key.share)) if key else None
        if key and held and self._operation is Operation.SIGN:
            self._sign(key, held)
            return
        wallet = self._deal(held) if self._operation.deals else self._change()
        if held and self._operation is Operation.EXPORT:
            statement, recipient = held.share.statement, parse_party_id(self._peer)[1]
            context = ExportContext(
                DOMAIN, self._digest, statement.certificate_hash(), recipient, statement.context.curves
            )
            self._send(1, seal_shares(context, held.share, secrets.token_bytes(32)))
            # The report comes second, so that the coordinator cannot delay the share past a revocation.
            self._publish([self._id])
        else:
            self._publish([self._id])
            result = {"state": wallet.state_text, "blocked": sorted(wallet.blocked)}
            self._send(wallet_state.ROUND_STATE, canonical_bytes(result))

    def _admit(self, body: bytes) -> StoredKey | None:
        """Verify the device's order and proofs, record the token's use, and return the acting set's key."""
        try:
            # The order's escapes can combine with a message's accents, which canonical JSON would refuse.
            proved = ProvedOrder.from_json(json.loads(body))
            self._order = order = DeviceOrder.parse(proved.order.encode())
        except (ValueError, RecursionError) as error:
            raise RefusalError("malformed_order", f"the device's order is not valid: {error}") from None
        order.check_for(self._operation)
        self._digest = digest = wallet_state.order_digest(self._channel.session_id, proved.order)
        # The uses of an expired token are forgotten, so it must not be accepted in a room that has waited.
        now = self._authenticate()
        if (order.issuer, order.subject) != (self._token.issuer, self._token.subject):
            raise RefusalError("token_foreign", "the token is not that of the order's user")
        if order.counter != self._shown.counter:
            raise _state_changed()
        # Dynamic's requests name the message of a signature, or the recipient of an export.
        if self._offer.message not in (
            "",
            self._peer if self._operation is Operation.EXPORT else order.message,
        ):
            raise RefusalError("message_differs", "the message or recipient is not that of the request")
        key = None
        if self._operation is not Operation.CREATE:
            key = state_rules.acting_key(self._shown, self._opening, order)
            state_rules.require_proof(key, digest, proved.proof)
        elif not is_signed(parse_party_id(order.new_parties[0])[0], digest, proved.proof):
            raise RefusalError("bad_proof", "the proof of the device's new party is not valid")
        if proved.backup_proof and self._shown.state:
            for backup in self._shown.keys_of(self._shown.state.backup.hash):
                state_rules.require_proof(backup, digest, proved.backup_proof)
                self._proved_backup = backup.hash
        self._check_right(self._shown, order.share_set)
        if self._operation is Operation.SIGN:
            require_right(signing_right(self._chain, formatted=order.formatted), self._rules)
        else:
            with self._locked_wallet():
                pass
        WalletRecords(self._disk.keys.database).record_token_use(
            self._token, digest, self._rules.ceremonies_per_token, now
        )
        return key

    @contextmanager
    def _locked_wallet(self) -> Iterator[StoredWallet]:
        """Yield the current record under its lock, if it still allows the order."""
        is_creation = self._operation is Operation.CREATE
        try:
            with self._store.creating() if is_creation else nullcontext():
                others = map(self._store.load, self._disk.ids_of_subject(self._token) if is_creation else ())
                owned = (other for other in others if other.belongs_to(self._token))
                state_rules.require_first_wallet(owned, self._opening, self._order)
                with self._store.lock(self._id):
                    wallet = self._store.load(self._id)
                    self._check_order(wallet)
                    yield wallet
        except RefusalError as error:
            if error.code == "wallet_exists":
                # The device will look for that wallet, which a restored coordinator does not list.
                self._publish(self._disk.ids_of_subject(self._token))
            raise

    def _check_order(self, wallet: StoredWallet) -> None:
        self._check_owner(wallet)
        if self._operation is Operation.CREATE:
            if wallet.subject:
                raise RefusalError("wallet_exists", "a wallet with this ID already exists")
            return
        # A revocation accepts any counter, so that a thief cannot outrun it with refreshes.
        if wallet.counter != self._order.counter and self._operation is not Operation.REVOKE:
            raise _state_changed()
        key = state_rules.acting_key(wallet, self._opening, self._order)
        if wallet.state is None:
            self._store.require_one_key(self._id, root_key_of(key.statement))
        elif self._proved_backup != wallet.state.backup.hash and state_rules.needs_backup_proof(
            wallet, self._operation, self._order
        ):
            raise RefusalError(
                "backup_required", "this operation also needs the secret of the wallet's backup"
            )

    def _deal(self, source: HeldSet | None) -> StoredWallet:
        """Deal the operation's sets, and commit them once the user's shares are stored durably."""
        dealt: list[StoredKey] = []
        pairs: dict[str, Pairs] = {}
        for number, (kind, party) in enumerate(zip(self._operation.deals, self._new_parties, strict=True)):
            receivers, statement = (
                (self._order.new_parties[number], party.name),
                source.share.statement if source else None,
            )
            context = wallet_state.dealing_context(
                self._digest, number, kind, self._chain.curve, receivers, statement
            )
            new, certificate = pair_protocols.deal(self._exchange, number, context, party, source)
            source = source or new
            contents = party.secret, new.share.encode(), certificate.encode()
            dealt.append(
                StoredKey(secrets.token_hex(16), f"{HAS_STATE}:{self._id}", "", clock(), 0, *contents)
            )
            if new.pairs:
                pairs[dealt[-1].hash] = new.pairs
        saved = SavedSets.parse(self._receive(wallet_state.ROUND_SAVED))
        has_backup = BACKUP in self._operation.deals
        if saved.sets != tuple(key.hash for key in dealt) or bool(saved.backup_files) != has_backup:
            raise RefusalError("malformed_order", "the device has not confirmed exactly the new share sets")
        with self._locked_wallet() as wallet:
            state = state_rules.state_after_dealing(
                wallet, self._opening, self._order, dealt, saved.backup_files
            )
            if saved.backup_files:
                self._copies.exchange(wallet, self._opening.room_id, saved.backup_files)
            with_keys = replace(wallet, keys=wallet.keys.union(dealt))
            return self._store.commit(wallet, self._store.with_next_state(with_keys, state), pairs)

    def _change(self) -> StoredWallet:
        """Commit a revocation, a change of `guarded`, or the mark of an export."""
        with self._locked_wallet() as wallet:
            state = WalletState.from_stored(wallet.state_text)
            if self._operation is Operation.GUARD:
                state = replace(state, guarded=self._order.guarded)
            elif self._operation is Operation.EXPORT:
                state = replace(state, exported=True)
            elif self._order.target in {device.device_id for device in state.devices}:
                return self._store.restrict(
                    wallet, replace(wallet, blocked=wallet.blocked | {self._order.target})
                )
            new = self._store.with_next_state(wallet, state)
            return wallet if new == wallet else self._store.commit(wallet, new)

    def _sign(self, key: StoredKey, held: HeldSet) -> None:
        keys, protocol = self._disk.keys, self._chain.protocol

        def paired_key() -> RoomKey:
            self._require_live()
            row = keys.get(key.key_id)
            if not row.pairs:
                raise RefusalError("refresh_needed", "the share set needs a refresh before it can sign")
            return row

        def receive(
            context: SigningContext, machine: SigningMachine, bodies: dict[int, bytes]
        ) -> SigningStep:
            if context.paired:
                paired_key()
            return keys.bans.receive(context, machine, bodies)

        root = ExtendedPublicKey.parse(root_key_of(key.statement), self._chain.curve)
        item = self._chain.signing_item(self._order.message, formatted=self._order.formatted, root=root)
        if protocol == SIGN_ECDSA:
            held = held._replace(pairs=keys.load_pairs(paired_key()))
        try:
            pair_protocols.sign(self._exchange, self._digest, protocol, item, held, receive)
        except BannedParticipant:
            # The ban reaches the second store before the device learns of it.
            self._store.load(self._id)
            raise

    def _authenticate(self) -> int:
        """Read the rules, verify the token, and return the Unix time of that check."""
        now, environment_id = int(time.time()), self._opening.environment_id
        self._rules = rules_for(load_rules(self._rules_path), environment_id)
        self._token = verify_token(self._offer.token, environment_id, self._rules, now)
        return now

    def _check_owner(self, wallet: StoredWallet) -> None:
        is_needed = self._operation not in (Operation.STATUS, Operation.CREATE)
        if (wallet.subject or is_needed) and not wallet.belongs_to(self._token):
            raise unknown_wallet()
        if wallet.state and not state_rules.is_same_chain(self._opening, wallet.state):
            raise RefusalError("wrong_chain", "the wallet is for another chain or address type")

    def _check_right(self, wallet: StoredWallet, share_set: str) -> None:
        """Check the right in wallets.toml. `share_set` is the acting set, or "" if it is not known yet."""
        if self._operation in _RIGHTS:
            require_right(_RIGHTS[self._operation], self._rules)
        elif self._operation is Operation.REFRESH and share_set:
            is_repair = share_set in self._stale_sets(wallet) and not self._disk.is_banned(share_set)
            if not is_repair:
                require_right("refresh", self._rules)

    def _stale_sets(self, wallet: StoredWallet) -> tuple[str, ...]:
        devices = wallet.state.devices if wallet.state and self._chain.protocol == SIGN_ECDSA else ()
        return tuple(device.hash for device in devices if device.hash not in wallet.paired)

    def _require_live(self) -> None:
        """Raise `RefusalError` if the acting set, whose share is in memory, has been removed or blocked."""
        if self._operation is Operation.UPGRADE:
            state_rules.acting_key(self._disk.read(self._id), self._opening, self._order)
        elif self._order.share_set and self._order.share_set not in self._disk.read_head(self._id).live_sets:
            raise state_rules.not_live()

    def _exchange(self, round: int, body: bytes) -> bytes:
        self._require_live()
        return self._receive(round, self._channel.seal(round, {BROADCAST: body}))

    def _receive(self, round: int, envelopes: tuple[bytes, ...] = ()) -> bytes:
        (body,) = self._channel.exchange(round, envelopes).values()
        return body

    def _send(self, round: int, body: bytes) -> None:
        envelopes = self._channel.seal(round, {BROADCAST: body})
        self._connection.send_and_wait(-1, envelopes, lambda _: True, "the last message was not sent")


def _state_changed() -> RefusalError:
    return RefusalError("state_changed", "the wallet has changed meanwhile: ask for its state, and try again")
