"""The wallet signer's rules in DIR/wallets.toml, which its operator writes. Everything else is denied.

- `version`: 2. Version 1 is read in the same way, which only refuses more.
- `second_store`: the absolute path of the folder that `wallet-store init` has prepared.
- `second_store_is_replicated`: true lets a store on the signer's own file system count for new wallets.
- `[[environment]]`: an application for whose wallets this signer holds shares.
    - `id`: the environment's ID.
    - `operations`: any of create, import, refresh, reshare, sign, sign-digest and export. sign-digest allows
      signing a bare digest, whose meaning the signer cannot check (R18).
    - `ceremonies_per_token`: how many ceremonies one token may start. The default is 1 (R32). A token that
      lasts for a user's whole session needs a higher value.
    - `[[environment.issuer]]`: an issuer of user tokens, with `name` (the `iss` claim), `algorithm`,
      `public_key` (PEM) and optionally `audience`. Issuers are never taken from the coordinator.
"""

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

from signers.backups.second_store import SecondStore, is_independent
from signers.checks.rules.toml_file import TomlId, TomlTable, read_toml, table_list, text_list
from signers.errors import NodeError, RefusalError
from signers.store.identity import NodeIdentity
from wire.codec.record import integer, text
from wire.wallets.user_token import Issuer
from wire.wallets.wallet_order import WalletOperation

RULES_FILE = "wallets.toml"
SIGN_DIGEST = "sign-digest"
OPERATIONS = (*WalletOperation, SIGN_DIGEST)
_MAX_CEREMONIES = 1_000_000


@dataclass(frozen=True)
class EnvironmentRules(TomlTable):
    """The operations and token issuers that the signer accepts for one environment."""

    id: TomlId
    operations: Annotated[tuple[str, ...], text_list(OPERATIONS)]
    ceremonies_per_token: Annotated[int, integer(low=1, high=_MAX_CEREMONIES)] = 1
    issuers: Annotated[tuple[Issuer, ...], table_list(Issuer, "issuer")] = ()


@dataclass(frozen=True)
class WalletRules(TomlTable):
    """The contents of wallets.toml."""

    LATEST = 2

    version: Annotated[int, integer(low=1)] = LATEST
    environments: Annotated[tuple[EnvironmentRules, ...], table_list(EnvironmentRules, "environment")] = ()
    second_store: Annotated[str, text()] = ""
    second_store_is_replicated: bool = False


def load_rules(path: Path) -> WalletRules:
    """Load the rules. A missing file gives no rules.

    Raises NodeError `bad_policy`, whose message names the invalid entry.
    """
    rules = read_toml(path, WalletRules) or WalletRules()
    if rules.second_store and not Path(rules.second_store).is_absolute():
        raise NodeError("bad_policy", f"second_store: {rules.second_store} must be an absolute path")
    ids = [environment.id for environment in rules.environments]
    for environment_id in ids:
        if ids.count(environment_id) > 1:
            raise NodeError("bad_policy", f"environment: {environment_id} is listed twice")
    return rules


def find_second_store(rules_path: Path) -> Path | None:
    """Return the folder of the second store, if the rules name one."""
    folder = load_rules(rules_path).second_store
    return Path(folder) if folder else None


def open_second_store(identity: NodeIdentity, rules_path: Path, coordinator_url: str) -> SecondStore:
    """Return the second store, which follows changes of the rules."""

    def counts(folder: Path) -> bool:
        is_replicated = load_rules(rules_path).second_store_is_replicated
        return is_independent(
            folder, state=rules_path.parent, url=coordinator_url, is_replicated=is_replicated
        )

    return SecondStore(identity, lambda: find_second_store(rules_path), counts)


def rules_for(rules: WalletRules, environment_id: str) -> EnvironmentRules:
    """Return the rules of one environment. Raises `RefusalError` `environment_unknown`."""
    for environment in rules.environments:
        if environment.id == environment_id:
            return environment
    raise RefusalError(
        "environment_unknown",
        f"environment {environment_id} is not listed in wallets.toml, so its requests are denied",
    )
