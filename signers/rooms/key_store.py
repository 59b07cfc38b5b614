"""Storage for the keys that are used in rooms, with their owners and states, per authority domain (R2)."""

import secrets
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from mpc.certificate import Certificate
from mpc.errors import MPCError
from mpc.keyshare import KeyShare
from mpc.pairs import Pairs
from signers.errors import NodeError
from signers.rooms.party import RoomParty
from signers.store.engine.database import NodeDatabase
from signers.store.engine.encryption import AssociatedData, DataKey
from signers.store.engine.rows import columns, insert, select
from signers.store.tables import bans

# The states of a key:
# * NEW: it has a party identity but no share.
# * RUNNING: it is in a ceremony that can still be abandoned.
# * BOUND: this party has signed `activated`, so others may hold the certificate. Only the certificate ends
#   this state (R25).
# * READY: its share is usable.
NEW, RUNNING, BOUND, READY = "new", "running", "bound", "ready"
UNKNOWN_KEY = "unknown_key"
_PAGE_KEYS = 500


@dataclass(frozen=True)
class RoomKey:
    """One of this holder's keys: a row of the table `local_keys`.

    * `role` is the key's purpose, which is bound into its ceremonies.
    * `owner` identifies the API user who created the key, or the wallet that it belongs to.
    * `party_id` is the ID by which other parties list this holder.
    * `source` is the ID of the key from which this one was reshared.
    * `room` and `relay` locate an unfinished ceremony, and `message` explains why it has not finished.
    * `created_at` and `started_at` are the Unix milliseconds at which the key and its ceremony began.
    * `exported` is 1 once a share was sent for an export. It is permanent, and successors inherit it (R19).
    * `party`, `session`, `share` and `pairs` are encrypted, and `certificate` is encoded. Each is empty if
      the key has none.
    """

    key_id: str
    domain: str
    role: str
    owner: str
    party_id: str
    state: str = NEW
    source: str = ""
    room: str = ""
    relay: str = ""
    created_at: int = 0
    started_at: int = 0
    exported: int = 0
    message: str = ""
    party: bytes = field(default=b"", repr=False)
    session: bytes = field(default=b"", repr=False)
    share: bytes = field(default=b"", repr=False)
    pairs: bytes = field(default=b"", repr=False)
    certificate: bytes = field(default=b"", repr=False)


def unknown_key_error() -> NodeError:
    """Return the error for a missing key. A key that the caller may not see gets the same error."""
    return NodeError(UNKNOWN_KEY, "the key does not exist")


class RoomKeyStore:
    """The stored keys of one `domain`. Keys of other domains are not visible through it (R2).

    `holder` is the ID of the node that owns the store. It is bound into all encrypted values.
    """

    def __init__(self, database: NodeDatabase, data_key: DataKey, *, domain: str, holder: str) -> None:
        self.database, self.domain = database, domain
        self.bans = bans.Bans(database)
        self._data_key, self._holder = data_key, holder

    def create(
        self,
        role: str,
        owner: str,
        now: int,
        *,
        party: RoomParty | None = None,
        source: RoomKey | None = None,
    ) -> RoomKey:
        """Store and return a new key without a share.

        With `source`, the new key is a successor of that key and uses the same party. Otherwise it uses
        `party`, or a newly generated one. `now` is the Unix time in milliseconds.
        """
        party = self.load_party(source) if source else party or RoomParty.generate()
        key = RoomKey(
            key_id=secrets.token_hex(16),
            domain=self.domain,
            role=role,
            owner=owner,
            party_id=party.name,
            source=source.key_id if source else "",
            created_at=now,
            exported=source.exported if source else 0,
        )
        key = replace(key, party=self.seal(key, "party", party.secret))
        self._insert(key)
        return key

    def restore(self, key: RoomKey, party: RoomParty, share: KeyShare, certificate: Certificate) -> None:
        """Store a usable key from a backup, under its original key ID."""
        restored = replace(key, state=READY, certificate=certificate.encode())
        party_secret, secret = self.seal(key, "party", party.secret), self.seal(key, "share", share.encode())
        self._insert(replace(restored, party=party_secret, share=secret))

    def _insert(self, key: RoomKey) -> None:
        insert(self.database, "local_keys", vars(key))

    def get(self, key_id: str) -> RoomKey:
        """Return the key with this ID. Raises NodeError `unknown_key`."""
        keys = self._select("key_id = ?", key_id)
        if not keys:
            raise unknown_key_error()
        return keys[0]

    def owned_by(self, owner: str) -> list[RoomKey]:
        return self._select("owner = ?", owner)

    def of_parties(self, party_ids: Sequence[str]) -> list[RoomKey]:
        return self._select(f"party_id IN ({', '.join('?' * len(party_ids))})", *party_ids)

    def all(self) -> list[RoomKey]:
        return self._select("1 = ?", 1)

    def usable(self) -> Iterator[RoomKey]:
        """Yield the usable keys without their large pairwise state, reading one page at a time."""
        names = columns(RoomKey).replace("pairs", "?")
        sql = f"""SELECT {names} FROM local_keys WHERE key_id > ? AND domain = ? AND state = ?
            ORDER BY key_id LIMIT {_PAGE_KEYS}"""  # noqa: S608
        last = ""
        while rows := self.database.rows(sql, (b"", last, self.domain, READY)):
            yield from (RoomKey(*row) for row in rows)
            last = rows[-1][0]

    def with_root_key(self, root_key: bytes) -> list[RoomKey]:
        """Return the usable keys that are shares of the public key `root_key`, oldest first."""
        matches = [
            self.get(key.key_id)
            for key in self.usable()
            if root_key in key.certificate
            and any(
                result.root_key == root_key for result in Certificate.parse(key.certificate).statement.curves
            )
        ]
        return sorted(matches, key=lambda key: key.created_at)

    def unfinished(self) -> list[RoomKey]:
        """Return the keys whose ceremony was interrupted or is waiting for other parties."""
        # Unlike `<>`, this comparison can use an index.
        return self._select("room > ?", "")

    def update(self, key: RoomKey, **changes: object) -> RoomKey:
        """Update the given fields and return the key.

        Raises NodeError `unknown_key` if it was deleted.
        """
        names = ", ".join(f"{name} = ?" for name in changes)
        # Only field names are interpolated. The values are bound as parameters.
        sql = f"UPDATE local_keys SET {names} WHERE domain = ? AND key_id = ?"  # noqa: S608
        if not self.database.execute(sql, (*changes.values(), self.domain, key.key_id)):
            raise NodeError(UNKNOWN_KEY, "the key was deleted during the operation")
        return replace(key, **changes)  # type: ignore[arg-type] # the database would have refused other types

    def mark_exported(self, key: RoomKey) -> None:
        """Mark all keys of this party as exported, since somebody may now know the private key (R19)."""
        for party_key in self._select("party_id = ?", key.party_id):
            self.update(party_key, exported=1)

    def delete(self, key: RoomKey) -> None:
        """Permanently erase a key and all its encrypted data."""
        self.database.execute(
            "DELETE FROM local_keys WHERE domain = ? AND key_id = ?", (self.domain, key.key_id)
        )
        self.database.scrub()

    def delete_unbound_successors(self, source: RoomKey) -> None:
        """Erase the successors of `source` that a crash left behind before they signed `activated` (R25)."""
        sql = "DELETE FROM local_keys WHERE domain = ? AND source = ? AND state IN (?, ?)"
        if self.database.execute(sql, (self.domain, source.key_id, NEW, RUNNING)):
            self.database.scrub()

    # Access to the encrypted fields.

    def load_party(self, key: RoomKey) -> RoomParty:
        return RoomParty(self.open(key, "party", key.party))

    def load_share(self, key: RoomKey) -> KeyShare:
        """Decrypt the share of a usable key, and check it against its certificate.

        Raises NodeError `no_share` or `bad_share_set`.
        """
        if key.state != READY:
            raise NodeError("no_share", "this key has no usable share")
        share = self.load_unchecked_share(key)
        if Certificate.parse(key.certificate).statement != share.statement:
            raise NodeError("bad_share_set", "the stored certificate does not match the stored share")
        return share

    def load_pairs(self, key: RoomKey) -> Pairs | None:
        """Decrypt the pairwise OT state for ECDSA. Return None if there is none, as after a restore (R30)."""
        return Pairs.parse(self.open(key, "pairs", key.pairs)) if key.pairs else None

    def load_unchecked_share(self, key: RoomKey) -> KeyShare:
        """Decrypt the share of a key in any state. Raises NodeError `bad_share_set`."""
        try:
            return KeyShare.parse(self.open(key, "share", key.share))
        except MPCError as error:
            raise NodeError("bad_share_set", f"the stored share is not valid: {error}") from None

    def activate(self, key: RoomKey, certificate: Certificate) -> RoomKey:
        """Make the stored share usable. The caller must have verified that `certificate` is for it (R25)."""
        encoded = certificate.encode()
        return self.update(key, state=READY, certificate=encoded, room="", message="", session=b"")

    def seal(self, key: RoomKey, kind: str, plaintext: bytes) -> bytes:
        """Encrypt `plaintext` for the field `kind` of `key`."""
        return self._data_key.seal(self._associated_data(key, kind), plaintext)

    def open(self, key: RoomKey, kind: str, sealed: bytes) -> bytes:
        """Decrypt a value that `seal` produced. Raises NodeError (see `DataKey.open`)."""
        return self._data_key.open(self._associated_data(key, kind), sealed)

    def _associated_data(self, key: RoomKey, kind: str) -> AssociatedData:
        return AssociatedData(kind, self._holder, domain=self.domain, group_id=key.key_id)

    def _select(self, condition: str, *parameters: str | int) -> list[RoomKey]:
        source = f"local_keys WHERE domain = ? AND {condition} ORDER BY created_at"
        return select(self.database, RoomKey, source, self.domain, *parameters)
