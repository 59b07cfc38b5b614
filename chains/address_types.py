"""The address types of each supported chain, with their derivation paths and address formats."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial

from chains import addresses, schemes
from mpc.base58 import b58encode
from mpc.curves import ED25519, SECP256K1
from mpc.xpub import COBO

COSMOS_PREFIX = "cosmos"


@dataclass(frozen=True)
class AddressType:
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
    network: addresses.BitcoinNetwork | None = None
    script: str = ""


def _bitcoin_address_types(network: addresses.BitcoinNetwork) -> dict[str, AddressType]:
    def kind(
        purpose: int, address: Callable[[bytes, addresses.BitcoinNetwork], str], script: str
    ) -> AddressType:
        path = (purpose, network.coin, 0)
        return AddressType(path, lambda key: address(key, network), network=network, script=script)

    return {
        "p2wpkh": kind(84, addresses.p2wpkh, "wpkh({})"),
        "p2tr": kind(86, addresses.p2tr, "tr({})"),
        "p2sh-p2wpkh": kind(49, addresses.p2sh_p2wpkh, "sh(wpkh({}))"),
        "p2pkh": kind(44, addresses.p2pkh, "pkh({})"),
    }


_SOLANA = AddressType((44, 501), b58encode, ED25519.name)
# The address types of each chain, by name. The first type is the default. On chains without script types, a
# type is named after its signature scheme.
ADDRESS_TYPES: Mapping[str, Mapping[str, AddressType]] = {
    "btc": _bitcoin_address_types(addresses.MAINNET),
    "btc-test": _bitcoin_address_types(addresses.TESTNET),
    "btc-regtest": _bitcoin_address_types(addresses.REGTEST),
    "eth": {schemes.ECDSA: AddressType((44, 60, 0, 0), addresses.ethereum_address)},
    "sol": {schemes.ED25519: _SOLANA, schemes.ED25519_COBO: replace(_SOLANA, rule=COBO)},
    "tron": {schemes.ECDSA: AddressType((44, 195, 0, 0), addresses.tron_address)},
    "cosmos": {
        schemes.ECDSA: AddressType((44, 118, 0, 0), partial(addresses.cosmos_address, prefix=COSMOS_PREFIX))
    },
}
