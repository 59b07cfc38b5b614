"""Click arguments, options and callbacks that several commands share."""

import click

from mpc.errors import InvalidParameters
from mpc.xpub import parse_path
from signers.private_key_formats import ED25519_HEX
from wire.holders.holder_card import NODE_KINDS
from wire.user_input import UserInputError, normalize_id


def parse_id_argument(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    """Normalize the ID of a vault or room, however it was typed (a click callback).

    Names are not accepted, because nodes know only IDs.
    """
    try:
        return normalize_id(value) if value else value
    except UserInputError as error:
        raise click.BadParameter(f"{value} {error}", ctx, param) from None


def parse_path_option(ctx: click.Context, param: click.Parameter, value: str) -> tuple[int, ...]:
    """Parse a derivation path such as m/0/7 (a click callback)."""
    try:
        return parse_path(value)
    except InvalidParameters as error:
        raise click.BadParameter(f"{value}: {error.detail}", ctx, param) from None


def require_vault_or_all(vault: str | None, all_vaults: bool) -> None:
    if bool(vault) == all_vaults:
        raise click.UsageError("Give either a VAULT or --all.")


optional_vault_argument = click.argument(
    "vault", required=False, callback=parse_id_argument, help="The ID of one vault."
)
vault_argument = click.argument("vault", callback=parse_id_argument, help="The ID of the vault.")
ed25519_hex_option = click.option(
    "--ed25519-hex",
    type=click.Choice(ED25519_HEX),
    help="How to interpret an Ed25519 key of 64 hex digits: as a seed, which most wallets use, or as a"
    " scalar, which Quorate exports.",
)


kind_option = click.option(
    "--kind",
    type=click.Choice(NODE_KINDS),
    default="api",
    help="Who runs the node: `api` (default) for a holder, or `service` for the coordinator's operator.",
)
