"""Display names and native coins of well-known EVM chains.

The data is from github.com/ethereum-lists/chains (MIT). The coins of test networks are omitted, because they
are worthless but have the same symbols as real coins.
"""

from collections.abc import Mapping

# Maps a chain id to the chain's name and the symbol of its coin. All these coins have 18 decimals.
_NETWORKS: Mapping[int, tuple[str, str]] = {
    1: ("Ethereum", "ETH"),
    10: ("OP Mainnet", "ETH"),
    56: ("BNB Smart Chain", "BNB"),
    100: ("Gnosis", "xDAI"),
    137: ("Polygon", "POL"),
    8453: ("Base", "ETH"),
    42161: ("Arbitrum One", "ETH"),
    43114: ("Avalanche", "AVAX"),
}
_NAMES = {f"chain {number}": name for number, (name, _) in _NETWORKS.items()}
_COINS = {f"chain {number}": coin for number, (_, coin) in _NETWORKS.items()}
# Release 0.3.0 named the coins of these chains. This list never grows.
_FIRST_COINS = frozenset(f"chain {number}" for number in (1, 10, 56, 100, 137, 8453, 42161, 43114))
# The names under which people can choose a test network.
TEST_NETWORKS: Mapping[str, str] = {
    "chain 11155111": "Sepolia",
    "chain 17000": "Holesky",
    "chain 560048": "Hoodi",
    "chain 11155420": "OP Sepolia",
    "chain 97": "BNB Smart Chain Testnet",
    "chain 10200": "Gnosis Chiado",
    "chain 80002": "Polygon Amoy",
    "chain 84532": "Base Sepolia",
    "chain 421614": "Arbitrum Sepolia",
    "chain 43113": "Avalanche Fuji",
    "chain 31337": "Local chain",  # This is the default id of Anvil and Hardhat.
}


def display_name(chain: str) -> str:
    """Return the display name of an effect's chain, such as "Ethereum" for "chain 1".

    Other chains are returned unchanged.
    """
    return _NAMES.get(chain, chain)


def labelled_name(chain: str) -> str:
    """Return the display name, or a test network's name together with its chain id."""
    return f"{TEST_NETWORKS[chain]} ({chain})" if chain in TEST_NETWORKS else display_name(chain)


def canonical_name(name: str) -> str:
    """Return the name that effects use for a display name, such as "chain 1" for "Ethereum".

    Other names are returned unchanged.
    """
    return next((chain for chain, display in _NAMES.items() if display.lower() == name.lower()), name)


def native_symbol(chain: str) -> str:
    """Return the symbol of the chain's native coin, or "" if the chain is not listed."""
    return _COINS.get(chain, "")


def coin_since(chain: str) -> int:
    """Return the first version of policy.toml whose limits count the chain's coin under its symbol, or 0."""
    return 4 if native_symbol(chain) and chain not in _FIRST_COINS else 0


# The listed chains, in the order in which forms offer them.
KNOWN_CHAINS = tuple(_NAMES)
# No token may use these symbols. Otherwise the token and the coin would share a spending limit.
NATIVE_SYMBOLS = frozenset({*_COINS.values(), "SOL", "TRX", "BTC", "test BTC"})
