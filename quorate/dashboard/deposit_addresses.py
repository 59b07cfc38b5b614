"""The section of a vault's page that lists its deposit addresses and watch-only descriptors."""

from collections.abc import Iterator, Mapping
from typing import Any

from django.http import Http404, QueryDict

from chains.address_types import KINDS
from chains.bitcoin.descriptors import for_electrum
from chains.schemes import ECDSA, ED25519, ED25519_COBO
from mpc.xpub import HARDENED
from quorate.dashboard.fingerprints import qr
from vaults.models import Vault
from vaults.representation import addresses
from wire.address_list import Wanted

COUNT = 5
# The chains and address types that the page offers. The API supports more.
CHOICES = {
    ("btc", "p2wpkh"): "Bitcoin",
    ("btc", "p2tr"): "Bitcoin, Taproot",
    ("btc", "p2sh-p2wpkh"): "Bitcoin, for payers without SegWit",
    ("btc-test", "p2wpkh"): "Bitcoin, test network",
    ("eth", ECDSA): "Ethereum and chains like it",
    ("sol", ED25519): "Solana",
    ("sol", ED25519_COBO): "Solana, keys of Cobo's wallets",
    ("tron", ECDSA): "Tron",
    ("cosmos", ECDSA): "Cosmos Hub",
}


# The names that Bitcoin wallets use for the script types.
SCRIPTS = {
    "p2wpkh": "Native SegWit",
    "p2tr": "Taproot",
    "p2sh-p2wpkh": "Nested SegWit",
    "p2pkh": "Legacy",
}


def choices_of(vault: Vault) -> dict[str, str]:
    """Map "chain/type" to a label for each address type that the vault supports. Prefetch `root_keys`."""
    curves = {key.curve.lower() for key in vault.root_keys.all()}
    return {
        f"{chain}/{type}": name
        for (chain, type), name in CHOICES.items()
        if KINDS[chain][type].curve in curves
    }


def chosen_in(query: QueryDict, choices: Mapping[str, str]) -> Wanted:
    """Parse the address type and first index from the query string. Raises Http404 if either is invalid."""
    chosen, first = query.get("addresses") or next(iter(choices), ""), query.get("from") or "0"
    # Check the length first, because `int` refuses numbers with thousands of digits.
    if chosen not in choices or not first.isdecimal() or len(first) > 10 or int(first) > HARDENED - COUNT:
        raise Http404("address")
    chain, type = chosen.split("/")
    return Wanted(chain=chain, type=type, first=int(first), count=COUNT)


def _watching(vault: Vault, chain: str) -> Iterator[tuple[str, list[str], str]]:
    """Yield, for each script type, its name, its output descriptors and the key to import into Electrum."""
    for type, name in SCRIPTS.items():
        descriptors = addresses(vault, Wanted(chain=chain, type=type, count=1))["descriptors"]
        yield name, descriptors, for_electrum(descriptors[0], type)


def context(vault: Vault, query: QueryDict) -> dict[str, Any]:
    """Return the section's template context, which is empty for a vault without keys.

    Prefetch `root_keys`. Raises Http404 for an invalid query string.
    """
    choices = choices_of(vault)
    if not choices:
        return {}
    address_query = chosen_in(query, choices)
    listing = addresses(vault, address_query)
    return {
        "choices": choices,
        "chosen": f"{address_query.chain}/{address_query.type}",
        "wanted": address_query,
        "watching": [*_watching(vault, address_query.chain)] if listing["descriptors"] else (),
        "rows": [
            (row["path"], row["address"], qr(row["address"], f"QR code of {row['address']}"))
            for row in listing["addresses"]
        ],
        "previous": max(address_query.first - COUNT, 0) if address_query.first else None,
        "next": address_query.first + COUNT if address_query.first + 2 * COUNT <= HARDENED else None,
    }
