"""Lists of a vault's receiving addresses, and validation of the query that selects them.

The coordinator and the nodes derive the addresses from the root keys in the same way, so that a person can
compare them (R3). The addresses are never stored.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from chains import addresses
from chains.address_types import ADDRESS_TYPES, AddressType
from chains.bitcoin.descriptors import build_descriptors
from mpc.errors import InvalidParameters
from mpc.signing import MAX_STEPS
from mpc.xpub import HARDENED, ExtendedPublicKey, parse_path, path_text
from wire.codec.fields import WireError

DEFAULT_COUNT, MAX_COUNT = 20, 100
_COSMOS_PREFIX_PATTERN = re.compile(r"[a-z][a-z0-9]{0,19}")
# These Cosmos SDK chains derive their accounts as Ethereum does. An ordinary Cosmos address can receive money
# there, but no key can spend that money.
_EVM_STYLE_COSMOS_PREFIXES = frozenset({"canto", "crc", "dym", "evmos", "haqq", "inj"})


@dataclass(frozen=True, kw_only=True)
class AddressQuery:
    """A query for a range of a vault's addresses. An empty string selects the default.

    `path` is the derivation path of the parent key (m/...), `prefix` is the Bech32 prefix of a Cosmos chain,
    and `first` is the index of the first address. Invalid values raise `WireError` with the name of the API's
    query parameter: chain, type, path, prefix, from or count.
    """

    chain: str
    type: str = ""
    path: str = ""
    prefix: str = ""
    first: int = 0
    count: int = DEFAULT_COUNT

    def __post_init__(self) -> None:
        if self.chain not in ADDRESS_TYPES:
            raise WireError("chain", f"must be one of {', '.join(ADDRESS_TYPES)}")
        if self.type and self.type not in ADDRESS_TYPES[self.chain]:
            raise WireError("type", f"must be one of {', '.join(ADDRESS_TYPES[self.chain])} for {self.chain}")
        if self.prefix and self.chain != "cosmos":
            raise WireError("prefix", "is allowed only for the chain cosmos")
        if self.prefix and not _COSMOS_PREFIX_PATTERN.fullmatch(self.prefix):
            raise WireError(
                "prefix", "must be 1 to 20 characters from a-z and 0-9, and must not start with a digit"
            )
        if self.prefix in _EVM_STYLE_COSMOS_PREFIXES:
            raise WireError(
                "prefix", f"{self.prefix} uses Ethereum-style accounts, whose addresses cannot be listed"
            )
        if not 1 <= self.count <= MAX_COUNT:
            raise WireError("count", f"must be between 1 and {MAX_COUNT}")
        if not 0 <= self.first <= HARDENED - self.count:
            raise WireError(
                "from", f"must be 0 or more, and the last address index must be at most {HARDENED - 1}"
            )

    def address_type(self) -> AddressType:
        """Return the selected address type with the query's prefix and path applied.

        Raises `WireError` for an invalid path.
        """
        kinds = ADDRESS_TYPES[self.chain]
        kind = kinds[self.type or next(iter(kinds))]
        if self.prefix:
            kind = replace(kind, address=partial(addresses.cosmos_address, prefix=self.prefix))
        if not self.path:
            return kind
        try:
            path = parse_path(self.path)
        except InvalidParameters as error:
            raise WireError("path", error.detail) from None
        # Up to two more steps follow this path: the branch and the index.
        if len(path) > MAX_STEPS - 2:
            raise WireError("path", f"must have at most {MAX_STEPS - 2} steps")
        return replace(kind, path=path)


def list_addresses(roots: Iterable[ExtendedPublicKey], query: AddressQuery) -> dict[str, Any]:
    """Derive the queried addresses and descriptors, as the API returns them and nodes print them.

    Raises `WireError` for an invalid path, or if no root key is on the chain's curve.
    """
    address_type = query.address_type()
    root = next((key for key in roots if key.curve == address_type.curve), None)
    if root is None:
        raise WireError("chain", f"the vault has no {address_type.curve} key, which {query.chain} needs")
    account_key = replace(root, rule=address_type.rule).derive(address_type.path)
    output_descriptors, path, parent = [], address_type.path, account_key
    if address_type.network:
        output_descriptors = build_descriptors(
            address_type.script, root, account_key, address_type.path, address_type.network.xpub
        )
        path, parent = (*path, 0), account_key.child(0)
    return {
        "chain": query.chain,
        "type": query.type or next(iter(ADDRESS_TYPES[query.chain])),
        "descriptors": output_descriptors,
        "addresses": [
            {"path": path_text((*path, index)), "address": address_type.address(parent.child(index).key)}
            for index in range(query.first, query.first + query.count)
        ],
    }
