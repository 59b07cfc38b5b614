"""The wallet signer's whole record of one wallet, which it keeps on its disk and in its second store."""

import json
from base64 import b64decode, b64encode
from dataclasses import asdict, dataclass, field, replace
from functools import cached_property

from mpc.certificate import Certificate, Statement
from wire.wallets.user_token import UserToken
from wire.wallets.wallet_report import Listing
from wire.wallets.wallet_state import LiveSet, WalletState

# This is the `share_set` of a wallet with a state, and the start of its keys' owner. Code for wallets without
# a state, also of an earlier release, therefore finds no share, and cannot create a wallet under the id.
HAS_STATE = "v2"
_BINARY = ("party", "share", "certificate")
_COPIED = (
    "wallet_id",
    "environment_id",
    "issuer",
    "subject",
    "share_set",
    "revision",
    "state_text",
    "listing_text",
)


@dataclass(frozen=True)
class StoredKey:
    """A decrypted usable `RoomKey`. It has no OT state, which must never be restored (R30)."""

    key_id: str
    owner: str
    source: str
    created_at: int
    exported: int
    party: bytes = field(repr=False)
    share: bytes = field(repr=False)
    certificate: bytes = field(repr=False)

    @cached_property
    def statement(self) -> Statement:
        return Certificate.parse(self.certificate).statement

    @cached_property
    def hash(self) -> str:
        return self.statement.certificate_hash().hex()


def root_key_of(statement: Statement) -> str:
    return statement.root_extended_public_keys()[statement.context.curves[0]]


@dataclass(frozen=True)
class StoredWallet:
    """A wallet's owner, signed state and shares. `subject` is "" if the signer does not know the wallet.

    The fields after `keys` are not in the second store. `copied` lists the share sets in the file of this
    revision, and `paired` those with OT state. `blocked` lists the revoked devices that the state still has.
    `dirty` means that a change awaits the second store, and `is_frozen` that this store is down.
    """

    wallet_id: str
    environment_id: str = ""
    issuer: str = ""
    subject: str = ""
    share_set: str = ""
    revision: int = 0
    state_text: str = ""
    listing_text: str = ""
    keys: frozenset[StoredKey] = frozenset()
    copied: frozenset[str] = field(default=frozenset(), compare=False)
    paired: frozenset[str] = field(default=frozenset(), compare=False)
    blocked: frozenset[str] = field(default=frozenset(), compare=False)
    dirty: bool = field(default=False, compare=False)
    is_frozen: bool = field(default=False, compare=False)

    @cached_property
    def state(self) -> WalletState | None:
        return WalletState.from_stored(self.state_text) if self.state_text else None

    @property
    def listing(self) -> Listing | None:
        return Listing.from_text(self.listing_text) if self.listing_text else None

    @property
    def counter(self) -> int:
        return self.state.counter if self.state else 0

    @property
    def hashes(self) -> frozenset[str]:
        return frozenset(key.hash for key in self.keys)

    @property
    def live_sets(self) -> dict[str, LiveSet]:
        """Return the state's sets by hash, without those of blocked devices."""
        sets = self.state.sets if self.state else ()
        return {each.hash: each for each in sets if each.device_id not in self.blocked}

    def keys_of(self, share_set: str) -> list[StoredKey]:
        return [key for key in self.keys if key.hash == share_set]

    def has_copied_rival(self, share_set: str) -> bool:
        """Return whether the second store has another set of the same epoch as `share_set`."""
        epochs = {key.hash: key.statement.context.epoch for key in self.keys}
        return any(epochs.get(other) == epochs[share_set] for other in self.copied - {share_set})

    def belongs_to(self, token: UserToken) -> bool:
        is_user = (self.environment_id, self.subject) == (token.environment_id, token.subject)
        return is_user and self.issuer in ("", token.issuer)

    def with_state(self, text: str) -> StoredWallet:
        state = WalletState.from_stored(text)
        owned = replace(self, environment_id=state.environment_id, issuer=state.issuer, subject=state.subject)
        return replace(owned, share_set=HAS_STATE, state_text=text, listing_text="")

    def with_keys_of(self, other: StoredWallet) -> StoredWallet:
        """Return the record with the shares of both records. The mark of an export is permanent (R19)."""
        by_id = {key.key_id: key for key in sorted(self.keys | other.keys, key=lambda key: key.exported)}
        return replace(self, keys=frozenset(by_id.values()))

    def pruned(self) -> StoredWallet:
        """Return the record without the shares that its state or its active set has replaced (R26).

        Without the backup's share, the old shares stay, because they may be the last way to recover the key.
        """
        anchors = self.keys_of(self.state.backup.hash if self.state else self.share_set)
        if not anchors:
            return self
        live = {each.hash for each in self.state.sets} if self.state else {self.share_set}
        anchor = anchors[0].statement
        kept = (
            key
            for key in self.keys
            if key.hash in live
            or (not self.state and key.statement.context.epoch > anchor.context.epoch)
            # The coordinator can create a second key under the ID of a wallet without a state.
            or key.statement.curves[0].root_key != anchor.curves[0].root_key
        )
        return replace(self, keys=frozenset(kept))

    def encode(self) -> bytes:
        """Serialize the record for the second store. It has secrets, so the caller must encrypt it."""
        keys = [
            asdict(key) | {name: b64encode(getattr(key, name)).decode() for name in _BINARY}
            for key in self.keys
        ]
        return json.dumps({"v": 1, "keys": keys} | {name: getattr(self, name) for name in _COPIED}).encode()

    @classmethod
    def parse(cls, data: bytes) -> StoredWallet | None:
        """Parse an authenticated result of `encode`. Return None for b"" and for another version."""
        values = json.loads(data or "{}")
        if values.pop("v", 0) != 1:
            return None
        keys = (key | {name: b64decode(key[name]) for name in _BINARY} for key in values.pop("keys"))
        return cls(keys=frozenset(StoredKey(**key) for key in keys), **values)
