"""The folder and the password of a node's automatic backups.

`unit` keeps the password in a file. The desktop app encrypts it in the node's store, because a readable
password beside the backups would give a laptop's thief the shares without the platform's key store. A backup
opens with the holder's copy on paper in either case.
"""

from signers.store.backup_records import CONFIRMED, PASSWORD_STATE, UNCONFIRMED
from signers.store.engine import encryption
from signers.store.engine.encryption import AssociatedData, UnlockSecret
from signers.workflow.node import SignerNode

_SETTING = "backup_password"


class AutomaticBackups:
    """The settings of one node's automatic backups. The password file takes precedence if it exists."""

    def __init__(self, node: SignerNode) -> None:
        self._store, self._data_key = node.store, node.data_key
        self._associated_data = AssociatedData("backup password", node.identity.node_id)
        state = node.policy_path.parent.absolute()
        self.folder = state.with_name(f"{state.name}.backups")
        self.password_file = state.with_name(f"{state.name}.backup-password")

    @property
    def has_password(self) -> bool:
        return self.password_file.exists() or bool(self.sealed_password)

    @property
    def sealed_password(self) -> str:
        """Return the encrypted password in hex, or "" if the store has none."""
        return self._store.setting(_SETTING)

    @property
    def is_confirmed(self) -> bool:
        """Return whether the holder has typed the password into the desktop app."""
        return self._store.setting(PASSWORD_STATE) == CONFIRMED

    def password(self) -> UnlockSecret:
        """Return the password. Raises NodeError if there is none."""
        sealed = bytes.fromhex(self.sealed_password)
        if self.password_file.exists() or not sealed:
            return encryption.read_password_file(self.password_file, new=True)
        return UnlockSecret(encryption.PASSWORD, self._data_key.open(self._associated_data, sealed))

    def set_password(self, password: bytes) -> None:
        """Store a new password, which the holder has yet to confirm."""
        with self._store.database.transaction():
            self._store.set_setting(_SETTING, self._data_key.seal(self._associated_data, password).hex())
            self.set_confirmed(False)
            self._store.log("backup_password_set", "the automatic backups have a new password")

    def set_confirmed(self, confirmed: bool) -> None:
        """Record whether the holder has the password. Until then, the node accepts no new share."""
        self._store.set_setting(PASSWORD_STATE, CONFIRMED if confirmed else UNCONFIRMED)
