"""Lists of a vault's receiving addresses, and validation of the query that selects them.

The coordinator and the nodes derive the addresses from the root keys in the same way, so that a person can
compare them (R3). The addresses are never stored.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from mpc.base58 import b58encode
from mpc.curves import ED25519, SECP256K1
from mpc.errors import InvalidParameters
from mpc.signing import MAX_STEPS
from mpc.xpub import COBO, HARDENED, ExtendedPublicKey, parse_path, path_text
from wire import addresses, batch
from wire.descriptors import descriptors
from wire.fields import WireError

DEFAULT_COUNT, MAX_COUNT = 20, 100
COSMOS_PREFIX = "cosmos"
_PREFIX = re.compile(r"[a-z][a-z0-9]{0,19}")
# These Cosmos SDK chains derive their accounts as Ethereum does. An ordinary Cosmos address can receive money
# there, but no key can spend that money.
_LIKE_ETHEREUM = frozenset({"canto", "crc", "dym", "evmos", "haqq", "inj"})


@dataclass(frozen=True)
class Kind:
    """One type of address on a chain, such as P2WPKH on Bitcoin.

    `path` is the derivation path of the addresses' parent key. On Bitcoin one more step follows it: 0 for
    receiving addresses and 1 for change. `address` turns a public key into an address. `rule` is the
    derivation rule (`mpc.xpub`). `script` is the template of an output descriptor, with {} in place of the
    key.
    """

    path: tuple[int, ...]
    address: Callable[[bytes], str]
    curve: str = SECP256K1.name
    rule: str = ""
    network: addresses.Bitcoin | None = None
    script: str = ""


def _bitcoin(network: addresses.Bitcoin) -> dict[str, Kind]:
    def kind(purpose: int, address: Callable[[bytes, addresses.Bitcoin], str], script: str) -> Kind:
        path = (purpose, network.coin, 0)
        return Kind(path, lambda key: address(key, network), network=network, script=script)

    return {
        "p2wpkh": kind(84, addresses.p2wpkh, "wpkh({})"),
        "p2tr": kind(86, addresses.p2tr, "tr({})"),
        "p2sh-p2wpkh": kind(49, addresses.p2sh_p2wpkh, "sh(wpkh({}))"),
        "p2pkh": kind(44, addresses.p2pkh, "pkh({})"),
    }


_SOLANA = Kind((44, 501), b58encode, ED25519.name)
# The address types of each chain, by name. The first type is the default. On chains without script types, a
# type is named after its signature scheme.
KINDS: Mapping[str, Mapping[str, Kind]] = {
    "btc": _bitcoin(addresses.MAIN),
    "btc-test": _bitcoin(addresses.TEST),
    "btc-regtest": _bitcoin(addresses.REGTEST),
    "eth": {batch.ECDSA: Kind((44, 60, 0, 0), addresses.ethereum)},
    "sol": {batch.ED25519: _SOLANA, batch.ED25519_COBO: replace(_SOLANA, rule=COBO)},
    "tron": {batch.ECDSA: Kind((44, 195, 0, 0), addresses.tron)},
    "cosmos": {batch.ECDSA: Kind((44, 118, 0, 0), partial(addresses.cosmos, prefix=COSMOS_PREFIX))},
}


@dataclass(frozen=True, kw_only=True)
class Wanted:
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
        if self.chain not in KINDS:
            raise WireError("chain", f"must be one of {', '.join(KINDS)}")
        if self.type and self.type not in KINDS[self.chain]:
            raise WireError("type", f"must be one of {', '.join(KINDS[self.chain])} for {self.chain}")
        if self.prefix and self.chain != "cosmos":
            raise WireError("prefix", "is for cosmos")
        if self.prefix and not _PREFIX.fullmatch(self.prefix):
            raise WireError("prefix", "must be 1 to 20 lower-case letters and digits, a letter first")
        if self.prefix in _LIKE_ETHEREUM:
            raise WireError("prefix", f"{self.prefix} has accounts as Ethereum has them, which are not shown")
        if not 1 <= self.count <= MAX_COUNT:
            raise WireError("count", f"must be between 1 and {MAX_COUNT}")
        if not 0 <= self.first <= HARDENED - self.count:
            raise WireError("from", f"numbers end with {HARDENED - 1}")

    def kind(self) -> Kind:
        """Return the selected address type with the query's prefix and path applied.

        Raises `WireError` for an invalid path.
        """
        kinds = KINDS[self.chain]
        kind = kinds[self.type or next(iter(kinds))]
        if self.prefix:
            kind = replace(kind, address=partial(addresses.cosmos, prefix=self.prefix))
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


def address_list(roots: Iterable[ExtendedPublicKey], query: Wanted) -> dict[str, Any]:
    """Derive the queried addresses and descriptors, as the API returns them and nodes print them.

    Raises `WireError` for an invalid path, or if no root key is on the chain's curve.
    """
    address_type = query.kind()
    root = next((key for key in roots if key.curve == address_type.curve), None)
    if root is None:
        raise WireError("chain", f"the vault has no key on {address_type.curve}, which {query.chain} needs")
    account_key = replace(root, rule=address_type.rule).derive(address_type.path)
    output_descriptors, path, parent = [], address_type.path, account_key
    if address_type.network:
        output_descriptors = descriptors(
            address_type.script, root, account_key, address_type.path, address_type.network.xpub
        )
        path, parent = (*path, 0), account_key.child(0)
    return {
        "chain": query.chain,
        "type": query.type or next(iter(KINDS[query.chain])),
        "descriptors": output_descriptors,
        "addresses": [
            {"path": path_text((*path, index)), "address": address_type.address(parent.child(index).key)}
            for index in range(query.first, query.first + query.count)
        ],
    }
