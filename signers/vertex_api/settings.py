"""The settings file api.toml in the node's state directory. The API is enabled only if the file exists.

- `version`: 1.
- `relay`: the URL of the relay that hosts rooms. `relay_token`: the token that it requires to create a room.
- `other_relays`: the relays that a request may name in `relay_address`. Default: none.
- `rights`: the default rights of a new API key. Default: sign, refresh and reshare.
- `rule_servers`: the URL prefixes that external rules may call. Default: none.
- `bare_digests`: true allows blind signing of digests and of messages that hide one (R18). Default: false.
- `share_backup`: "off" (default), "encrypted" (restorable only on this node) or "plaintext".
- `single_holder`: true allows a threshold of 1. Default: false.
- `max_batch`: the most messages in one request, up to 64.
- `patience`: the timeout of a ceremony in seconds. Default: 60.
- `second_store`: the absolute path of the folder that `wallet-store init` has prepared.
- `second_store_is_replicated`: true lets a store on the node's own file system count for new keys.
"""

from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

from mpc.signing import MAX_ITEMS
from signers.backups.second_store import SecondStore, is_independent
from signers.checks.rules.toml_file import MAX_FILE_BYTES, TomlTable, read_toml, text_list
from signers.coordinator.transport import check_url
from signers.errors import NodeError
from signers.store.identity import NodeIdentity
from wire.codec.record import Codec, integer, text

API_FILE = "api.toml"
SIGN, REFRESH, RESHARE, IMPORT, EXPORT = RIGHTS = ("sign", "refresh", "reshare", "import", "export")
OFF, ENCRYPTED, PLAINTEXT = "off", "encrypted", "plaintext"
_DEFAULT_PORTS = {"http": 80, "https": 443}
_Urls = Annotated[
    tuple[str, ...], Codec(lambda fields, name: tuple(map(check_url, text_list().read(fields, name))))
]


@dataclass(frozen=True)
class VertexSettings(TomlTable):
    """The contents of api.toml. The attributes are named after its keys, which are described above."""

    relay: Annotated[str, Codec(lambda fields, name: check_url(fields.text(name)))]
    relay_token: Annotated[str, text(max_length=MAX_FILE_BYTES, empty=True)] = ""
    other_relays: _Urls = ()
    rights: Annotated[tuple[str, ...], text_list(RIGHTS)] = (SIGN, REFRESH, RESHARE)
    rule_servers: _Urls = ()
    bare_digests: bool = False
    share_backup: Annotated[str, text(choices=(OFF, ENCRYPTED, PLAINTEXT))] = OFF
    single_holder: bool = False
    max_batch: Annotated[int, integer(low=1, high=MAX_ITEMS)] = MAX_ITEMS
    patience: Annotated[int, integer(low=1, high=600)] = 60
    second_store: Annotated[str, text()] = ""
    second_store_is_replicated: bool = False

    def resolve_relay(self, address: str) -> str | None:
        """Return the URL of the allowed relay at `host:port` or at `host` with the default port, or None."""
        for url in (self.relay, *self.other_relays):
            parts = urlsplit(url)
            host = f"[{parts.hostname}]" if ":" in (parts.hostname or "") else parts.hostname
            default_port = _DEFAULT_PORTS[parts.scheme]
            names = {f"{host}:{parts.port or default_port}"} | (
                {host} if parts.port in (None, default_port) else set()
            )
            if address.lower() in names:
                return url
        return None

    def allows_rule_server(self, url: str) -> bool:
        """Return whether a URL is below an allowed prefix, without credentials, a fragment or ".."."""
        parts = urlsplit(url)
        is_simple = not (parts.username or parts.password or parts.fragment) and ".." not in parts.path
        prefixes = (prefix.rstrip("/") for prefix in self.rule_servers)
        return is_simple and any(
            url == prefix or url.startswith((f"{prefix}/", f"{prefix}?")) for prefix in prefixes
        )


def load_settings(state_dir: Path) -> VertexSettings:
    """Read api.toml. Raises NodeError api_disabled if it is missing, or bad_policy for an invalid entry."""
    settings = read_toml(state_dir / API_FILE, VertexSettings)
    if settings is None:
        raise NodeError("api_disabled", f"the node's API is disabled: run `api enable` to create {API_FILE}")
    if settings.second_store and not Path(settings.second_store).is_absolute():
        raise NodeError("bad_policy", f"second_store: {settings.second_store} must be an absolute path")
    return settings


def open_second_store(identity: NodeIdentity, state_dir: Path, settings: VertexSettings) -> SecondStore:
    folder = Path(settings.second_store) if settings.second_store else None
    counts = partial(
        is_independent, state=state_dir, url=settings.relay, is_replicated=settings.second_store_is_replicated
    )
    return SecondStore(identity, lambda: folder, counts)
