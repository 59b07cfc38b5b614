"""The wallet signer's rules in DIR/wallets.toml, which its operator writes. Everything else is denied.

- `version`: 1.
- `[[environment]]`: an application for whose wallets this signer holds shares.
    - `id`: the environment's ID.
    - `operations`: any of create, import, refresh, reshare, sign, sign-digest and export. sign-digest allows
      signing a bare digest, whose meaning the signer cannot check (R18).
    - `ceremonies_per_token`: how many ceremonies one token may start. The default is 1 (R32). A token that
      lasts for a user's whole session needs a higher value.
    - `[[environment.issuer]]`: an issuer of user tokens, with `name` (the `iss` claim), `algorithm`,
      `public_key` (PEM) and optionally `audience`. Issuers are never taken from the coordinator.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

from signers.checks.rules.toml_file import TomlId, TomlTable, read_toml, table_list, text_list
from signers.errors import NodeError, RefusalError
from wire.codec.record import integer
from wire.wallets.user_token import Issuer
from wire.wallets.wallet_order import WalletOperation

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
class _RulesFile(TomlTable):
    environments: Annotated[tuple[EnvironmentRules, ...], table_list(EnvironmentRules, "environment")] = ()


def load_rules(path: Path) -> Mapping[str, EnvironmentRules]:
    """Load the rules by environment ID. A missing file gives no rules.

    Raises NodeError `bad_policy`, whose message names the invalid entry.
    """
    parsed = read_toml(path, _RulesFile) or _RulesFile()
    rules = {environment.id: environment for environment in parsed.environments}
    for environment in parsed.environments:
        if rules[environment.id] is not environment:
            raise NodeError("bad_policy", f"environment: {environment.id} is listed twice")
    return rules


def rules_for(rules: Mapping[str, EnvironmentRules], environment_id: str) -> EnvironmentRules:
    """Return the rules of one environment. Raises `RefusalError` `environment_unknown`."""
    if environment_id not in rules:
        raise RefusalError(
            "environment_unknown",
            f"environment {environment_id} is not listed in wallets.toml, so its requests are denied",
        )
    return rules[environment_id]
