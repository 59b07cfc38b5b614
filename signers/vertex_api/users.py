"""The users of the node's API and their API keys.

An API key is stored as a MAC under the node's data key, which also covers its user, rights and expiry.
Therefore neither read nor write access to the database is enough to obtain or forge an API key.
"""

import hmac
import secrets
from collections.abc import Collection
from dataclasses import dataclass

from mpc.encoding import tagged_hash
from signers.store.engine.database import NodeDatabase
from signers.store.engine.encryption import DataKey
from signers.store.engine.rows import Table
from signers.vertex_api.errors import VertexError
from signers.vertex_api.settings import RIGHTS


@dataclass(frozen=True)
class VertexCaller:
    """The owner of an API key. `user_id` is "" for the admin, and `rights` is a subset of RIGHTS."""

    user_id: str
    rights: frozenset[str] = frozenset()

    @property
    def is_admin(self) -> bool:
        return not self.user_id

    def require_right(self, right: str) -> None:
        """Raise VertexError policy_validation_failed unless the API key has this right."""
        if right not in self.rights:
            raise VertexError("policy_validation_failed", f"This API key does not have the `{right}` right.")


class VertexUserStore(Table):
    """The users and API keys in the node's database. Times are Unix milliseconds."""

    def __init__(self, database: NodeDatabase, data_key: DataKey) -> None:
        super().__init__(database)
        self._data_key = data_key

    def create(self, name: str | None, now: int) -> str:
        """Create a user, and return the user's id. Raises VertexError user_name_already_exists."""
        with self._database.transaction():
            if name is not None and self._rows("SELECT 1 FROM api_users WHERE name = ?", name):
                raise VertexError("user_name_already_exists", "Another user already has this name.")
            user_id = secrets.token_hex(16)
            self._execute("INSERT INTO api_users VALUES (?, ?, ?, '')", user_id, name, now)
        return user_id

    def require_user(self, user_id: str) -> None:
        """Raise VertexError user_id_not_exists unless the user exists."""
        if not self._rows("SELECT 1 FROM api_users WHERE user_id = ?", user_id):
            raise VertexError("user_id_not_exists", "The user does not exist.")

    def list_ids(self) -> list[str]:
        """Return the ids of all users, oldest first."""
        return self._column("SELECT user_id FROM api_users ORDER BY created_at")

    def delete(self, user_id: str) -> None:
        """Delete a user and the user's API keys."""
        self.require_user(user_id)
        with self._database.transaction():
            self._execute("DELETE FROM api_keys WHERE user_id = ?", user_id)
            self._execute("DELETE FROM api_users WHERE user_id = ?", user_id)

    def rotate_admin_key(self) -> str:
        """Return a new admin key, and revoke the previous admin key."""
        with self._database.transaction():
            self._execute("DELETE FROM api_keys WHERE user_id = ''")
            return self._insert_api_key("", (), 0)

    def create_api_key(self, user_id: str, rights: Collection[str], expires_at: int = 0) -> str:
        """Return an additional API key, which cannot be retrieved later. `expires_at` 0 means no expiry."""
        self.require_user(user_id)
        return self._insert_api_key(user_id, rights, expires_at)

    def revoke_api_key(self, user_id: str, api_key: str) -> None:
        """Delete an API key. Raises VertexError user_id_not_exists or api_key_not_found."""
        self.require_user(user_id)
        sql = "DELETE FROM api_keys WHERE lookup = ? AND user_id = ?"
        if not self._execute(sql, _lookup_hash(api_key), user_id):
            raise VertexError("api_key_not_found", "The user does not have this API key.")

    def authenticate(self, api_key: str, now: int) -> VertexCaller | None:
        """Return the owner of an API key, or None if the key is unknown, tampered with or expired."""
        sql = "SELECT user_id, rights, expires_at, mac FROM api_keys WHERE lookup = ?"
        rows = self._rows(sql, _lookup_hash(api_key))
        user_id, rights, expires_at, mac = rows[0] if rows else ("", "", 0, b"")
        # The MAC is computed even without a row, so that timing does not reveal whether a row matched.
        is_valid = hmac.compare_digest(self._mac(api_key, user_id, rights, expires_at), mac)
        if not is_valid or (expires_at and now >= expires_at):
            return None
        return VertexCaller(user_id, frozenset(rights.split()))

    def _insert_api_key(self, user_id: str, rights: Collection[str], expires_at: int) -> str:
        api_key = secrets.token_urlsafe(32)
        rights_text = " ".join(right for right in RIGHTS if right in rights)
        mac = self._mac(api_key, user_id, rights_text, expires_at)
        sql = "INSERT INTO api_keys VALUES (?, ?, ?, ?, ?)"
        self._execute(sql, _lookup_hash(api_key), user_id, rights_text, expires_at, mac)
        return api_key

    def _mac(self, api_key: str, user_id: str, rights: str, expires_at: int) -> bytes:
        fields = (api_key, user_id, rights, str(expires_at))
        return self._data_key.mac("quorate/api-key/v1", *(field.encode() for field in fields))


def _lookup_hash(api_key: str) -> bytes:
    """Return the hash by which the row of an API key is found."""
    return tagged_hash("quorate/api-key-lookup/v1", api_key.encode())[:16]
