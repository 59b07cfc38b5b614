"""The "Receive" tab of a vault, which lists its deposit addresses and watch-only descriptors."""

from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import urlencode

from django.http import Http404, QueryDict

from chains.address_types import ADDRESS_TYPES
from chains.bitcoin.descriptors import electrum_xpub
from chains.bitcoin.transfers import FIRST_CUSTOMER_INDEX
from chains.schemes import ECDSA, ED25519, ED25519_COBO
from mpc.xpub import HARDENED
from quorate.console.display.fingerprints import qr_code_svg
from quorate.networks.reader import list_readers
from tss.nodes import key_risk
from vaults.models import Vault
from vaults.representation import addresses
from wire.address_list import AddressQuery
from wire.signing import own_addresses

PAGE_SIZE = 5
# The chains and address types that the page offers. The API supports more.
CHOICES = {
    ("btc", "p2wpkh"): "Bitcoin",
    ("btc", "p2tr"): "Bitcoin (Taproot)",
    ("btc", "p2sh-p2wpkh"): "Bitcoin (nested SegWit, for older wallets)",
    ("btc-test", "p2wpkh"): "Bitcoin testnet",
    ("btc-regtest", "p2wpkh"): "Bitcoin Regtest",
    ("eth", ECDSA): "Ethereum and other EVM chains",
    ("sol", ED25519): "Solana",
    ("sol", ED25519_COBO): "Solana (Cobo key derivation)",
    ("tron", ECDSA): "Tron",
    ("cosmos", ECDSA): "Cosmos Hub",
}
_EVM = f"eth/{ECDSA}"
_FIRST_ALLOCATED = {_EVM: own_addresses.FIRST_CUSTOMER_INDEX, "p2wpkh": FIRST_CUSTOMER_INDEX}

# The names that Bitcoin wallets use for the script types.
SCRIPT_TYPE_LABELS = {
    "p2wpkh": "Native SegWit",
    "p2tr": "Taproot",
    "p2sh-p2wpkh": "Nested SegWit",
    "p2pkh": "Legacy",
}


def address_choices(vault: Vault) -> dict[str, str]:
    """Map "chain/type" to a label for each address type that the vault supports. Prefetch `root_keys`."""
    curves = {key.curve.lower() for key in vault.root_keys.all()}
    return {
        f"{chain}/{type}": name
        for (chain, type), name in CHOICES.items()
        if ADDRESS_TYPES[chain][type].curve in curves
        and (chain != "btc-regtest" or any(chain in each.list_connected() for each in list_readers()))
    }


def parse_address_query(query: QueryDict, choices: Mapping[str, str]) -> AddressQuery:
    """Parse the address type and first index from the query string. Raises Http404 if either is invalid."""
    chosen, first = query.get("addresses") or next(iter(choices), ""), query.get("from") or "0"
    # Check the length first, because `int` refuses numbers with thousands of digits.
    if chosen not in choices or not first.isdecimal() or len(first) > 10 or int(first) > HARDENED - PAGE_SIZE:
        raise Http404("address")
    chain, type = chosen.split("/")
    return AddressQuery(chain=chain, type=type, first=int(first), count=PAGE_SIZE)


def _watch_only_exports(vault: Vault, chain: str) -> Iterator[tuple[str, list[str], str]]:
    """Yield, for each script type, its name, its output descriptors and the key to import into Electrum."""
    for type, name in SCRIPT_TYPE_LABELS.items():
        descriptors = addresses(vault, AddressQuery(chain=chain, type=type, count=1))["descriptors"]
        yield name, descriptors, electrum_xpub(descriptors[0], type)


def context(vault: Vault, query: QueryDict) -> dict[str, Any]:
    """Return the tab's template context, which is empty for a vault without keys.

    Prefetch `root_keys`. Raises Http404 for an invalid query string.
    """
    choices = address_choices(vault)
    if not choices:
        return {}
    # The tab opens with the EVM chains. Links with only `from` have always meant Bitcoin.
    if not query.keys() & {"addresses", "from"} and _EVM in choices:
        query = QueryDict(f"addresses={_EVM}")
    address_query = parse_address_query(query, choices)
    if withheld := key_risk.try_release_addresses(vault):
        return {"withheld": withheld}
    chain, type, first = address_query.chain, address_query.type, address_query.first
    listing, chosen = addresses(vault, address_query), f"{chain}/{type}"
    allocated = _FIRST_ALLOCATED.get(type if type == "p2wpkh" else chosen, HARDENED)
    return {
        "choices": choices,
        "chosen": chosen,
        "chain_name": choices[chosen],
        "allocated_from": first + PAGE_SIZE > allocated and allocated,
        "wanted": address_query,
        # These ask the holder's node for the same addresses, on its page and on its command line.
        "node_query": urlencode({"chain": chain, "type": type, "first": first}),
        "options": f"--chain {chain} --type {type} --from {first} --count {PAGE_SIZE}",
        "watching": [*_watch_only_exports(vault, chain)] if listing["descriptors"] else (),
        "rows": [
            (row["path"], row["address"], qr_code_svg(row["address"], f"QR code of {row['address']}"))
            for row in listing["addresses"]
        ],
        "previous": max(first - PAGE_SIZE, 0) if first else None,
        "next": first + PAGE_SIZE if first + 2 * PAGE_SIZE <= HARDENED else None,
    }
