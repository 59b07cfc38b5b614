"""Parsing and formatting of private keys in the formats of each chain's wallets, for import and export."""

from chains.wallet_chains import WalletChain
from mpc.curves import ED25519
from mpc.signing import SIGN_BIP340
from mpc.xprv import ExtendedPrivateKey
from signers import private_key_formats
from signers.private_key_formats import ParsedPrivateKey


def parse_chain_private_key(
    chain: WalletChain, text: str, ed25519_hex: str | None = None
) -> ParsedPrivateKey:
    """Parse a private key of `chain` (see `signers.private_key_formats`).

    A mnemonic without a path means the first account that the chain's wallets show.
    """
    return private_key_formats.parse_private_key(
        text, chain.curve, ed25519_hex=ed25519_hex, path=_default_account_path(chain)
    )


def format_chain_private_key(chain: WalletChain, root: ExtendedPrivateKey) -> str:
    """Return the private key of the wallet's address, as hex or as a WIF depending on the chain.

    An Ed25519 key is returned as its scalar, because it has no seed. Most other wallets cannot import that.
    """
    key = root.derive(chain.path)
    return key.secret.hex() if chain.curve == ED25519.name or chain.prefix is not None else key.wif()


def _default_account_path(chain: WalletChain) -> str:
    if chain.curve == ED25519.name:
        return "m/44h/501h/0h/0h"
    if chain.prefix is not None:
        return "m/44h/60h/0h/0/0"
    return "m/86h/0h/0h/0/0" if chain.protocol == SIGN_BIP340 else "m/84h/0h/0h/0/0"
