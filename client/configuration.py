"""The client's configuration file (client.toml), which names the coordinator, the API key and the vault."""

import os
import stat
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from .blocking import Quorate, Vault
from .derivation import Xpub, evm_address
from .errors import QuorateError

DEFAULT_PATH = Path("~/.config/quorate/client.toml")
_OPTIONAL = {"group", "xpub"}


@dataclass(frozen=True)
class Configuration:
    """The contents of client.toml.

    `url`, `key` and `response_key` are the arguments of `Quorate`. `vault` is the vault's name or id.
    `group` is optional, and is the id of the Signing group that signs. `xpub` is as in `Quorate.vault`.
    """

    url: str
    key: str
    response_key: str
    vault: str
    group: str = ""
    xpub: Xpub = None

    @classmethod
    def read(cls, path: Path) -> Self:
        """Load the file at `path`. Raises `QuorateError` if it is invalid or accessible to other users."""
        names = [name for name in cls.__annotations__ if name not in _OPTIONAL]
        hint = (
            f"The file must set {', '.join(names)} and may set group and xpub,"
            ' each on a line such as url = "https://..."'
        )
        try:
            with path.expanduser().open("rb") as file:
                if os.name == "posix" and stat.S_IMODE(os.fstat(file.fileno()).st_mode) & 0o077:
                    raise QuorateError(f"{path} is accessible to other users.", f"Run: chmod 600 {path}")
                values = tomllib.loads(file.read().decode("utf-8-sig"))
        except OSError as error:
            raise QuorateError(f"Cannot read {path}: {error.strerror}.", hint) from None
        except ValueError as error:
            raise QuorateError(f"{path} is not valid TOML: {error}.", hint) from None
        if values.keys() - _OPTIONAL != set(names) or not all(
            isinstance(value, str) or (name == "xpub" and value is False) for name, value in values.items()
        ):
            raise QuorateError(f"{path} has a missing, unknown or unquoted setting.", hint)
        return cls(**values)

    def open(self) -> Vault:
        """Connect to the coordinator and return the configured vault. Raises `QuorateError`."""
        try:
            quorate = Quorate(self.url, self.key, self.response_key)
        except ValueError:
            raise QuorateError("The settings key and response_key must each have 64 hex digits.") from None
        try:
            if isinstance(self.xpub, str):
                evm_address(self.xpub, 0)
        except ValueError as error:
            raise QuorateError(f"The setting {error}.") from None
        return quorate.vault(self.vault, xpub=self.xpub)
