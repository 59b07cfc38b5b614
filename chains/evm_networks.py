"""The table of well-known EVM networks, with their names and native coins.

The ids and coins are those of viem's chain list, with which a story compares them.
"""

from collections.abc import Mapping
from dataclasses import dataclass

COIN_DECIMALS = 18


def evm_chain(chain_id: int | None) -> str:
    """Return an EVM chain as effects and address books spell it. None is for data that names no chain."""
    return "any chain" if chain_id is None else f"chain {chain_id}"


def evm_chain_id(chain: str) -> int | None:
    """Return the id of a chain that is spelled as in effects, or None if it is not an EVM chain."""
    digits = chain.removeprefix("chain ")
    return int(digits) if digits != chain and digits.isdecimal() else None


@dataclass(frozen=True)
class EvmNetwork:
    """An EVM network. `coin` is what wallets call its native coin, which has `COIN_DECIMALS` decimals.

    `is_fixed` means that no address book can rename the coin. Stored policies depend on this value.

    `prefixes` name the network before an address (ERC-3770), and `aliases` are its other names at exchanges
    and in wallets. `wrapped_coin` is the contract that is known to exchange the coin one for one.
    """

    id: int
    name: str
    coin: str
    is_test: bool = False
    is_fixed: bool = False
    prefixes: tuple[str, ...] = ()
    aliases: tuple[str, ...] = ()
    wrapped_coin: str = ""

    @property
    def symbol(self) -> str:
        """Return the coin's name in limits, which add up by symbol. A worthless coin has its own."""
        return f"test{self.coin}" if self.is_test else self.coin


NETWORKS: Mapping[str, EvmNetwork] = {
    evm_chain(network.id): network
    for network in (
        EvmNetwork(
            1,
            "Ethereum",
            "ETH",
            is_fixed=True,
            prefixes=("eth",),
            aliases=("Ethereum Mainnet",),
            wrapped_coin="0xC02aaA39b223FE8D0A0e5C4F27eAD9083C756Cc2",
        ),
        EvmNetwork(
            10,
            "OP Mainnet",
            "ETH",
            is_fixed=True,
            prefixes=("oeth",),
            aliases=("Optimism", "OP"),
            wrapped_coin="0x4200000000000000000000000000000000000006",
        ),
        EvmNetwork(
            56,
            "BNB Smart Chain",
            "BNB",
            is_fixed=True,
            prefixes=("bnb",),
            aliases=("BSC", "BNB Chain", "Binance Smart Chain"),
            wrapped_coin="0xbb4CdB9CBd36B01bD1cBaEBF2De08d9173bc095c",
        ),
        EvmNetwork(
            100,
            "Gnosis",
            "xDAI",
            is_fixed=True,
            prefixes=("gno",),
            aliases=("Gnosis Chain", "xDAI"),
            wrapped_coin="0xe91D153E0b41518A2Ce8Dd3D7944Fa863463a97d",
        ),
        EvmNetwork(
            137,
            "Polygon",
            "POL",
            is_fixed=True,
            prefixes=("matic", "pol"),
            aliases=("Polygon PoS", "Polygon Mainnet"),
            wrapped_coin="0x0d500B1d8E8eF31E21C99d1Db9A6444d3ADf1270",
        ),
        EvmNetwork(
            8453,
            "Base",
            "ETH",
            is_fixed=True,
            prefixes=("base",),
            aliases=("Base Mainnet",),
            wrapped_coin="0x4200000000000000000000000000000000000006",
        ),
        EvmNetwork(
            42161,
            "Arbitrum One",
            "ETH",
            is_fixed=True,
            prefixes=("arb1",),
            aliases=("Arbitrum", "ARB"),
            wrapped_coin="0x82aF49447D8a07e3bd95BD0d56f35241523fBab1",
        ),
        EvmNetwork(
            43114,
            "Avalanche",
            "AVAX",
            is_fixed=True,
            prefixes=("avax",),
            aliases=("Avalanche C-Chain",),
            wrapped_coin="0xB31f66AA3C1e785363F0875A1B74E27b85FD66c7",
        ),
        EvmNetwork(80094, "Berachain", "BERA"),
        EvmNetwork(81457, "Blast", "ETH"),
        EvmNetwork(42220, "Celo", "CELO"),
        EvmNetwork(57073, "Ink", "ETH"),
        EvmNetwork(59144, "Linea", "ETH"),
        EvmNetwork(5000, "Mantle", "MNT"),
        EvmNetwork(143, "Monad", "MON"),
        EvmNetwork(534352, "Scroll", "ETH"),
        EvmNetwork(146, "Sonic", "S"),
        EvmNetwork(130, "Unichain", "ETH"),
        EvmNetwork(480, "World Chain", "ETH"),
        EvmNetwork(324, "ZKsync Era", "ETH"),
        EvmNetwork(
            11155111, "Sepolia", "ETH", is_test=True, prefixes=("sep",), aliases=("Ethereum Sepolia",)
        ),
        EvmNetwork(17000, "Holesky", "ETH", is_test=True),
        EvmNetwork(560048, "Hoodi", "ETH", is_test=True),
        EvmNetwork(11155420, "OP Sepolia", "ETH", is_test=True),
        EvmNetwork(97, "BNB Smart Chain Testnet", "BNB", is_test=True),
        EvmNetwork(10200, "Gnosis Chiado", "xDAI", is_test=True),
        EvmNetwork(80002, "Polygon Amoy", "POL", is_test=True),
        EvmNetwork(84532, "Base Sepolia", "ETH", is_test=True, prefixes=("basesep",)),
        EvmNetwork(421614, "Arbitrum Sepolia", "ETH", is_test=True),
        EvmNetwork(43113, "Avalanche Fuji", "AVAX", is_test=True),
        EvmNetwork(80069, "Berachain Bepolia", "BERA", is_test=True),
        EvmNetwork(168587773, "Blast Sepolia", "ETH", is_test=True),
        EvmNetwork(11142220, "Celo Sepolia", "CELO", is_test=True),
        EvmNetwork(763373, "Ink Sepolia", "ETH", is_test=True),
        EvmNetwork(59141, "Linea Sepolia", "ETH", is_test=True),
        EvmNetwork(5003, "Mantle Sepolia", "MNT", is_test=True),
        EvmNetwork(10143, "Monad Testnet", "MON", is_test=True),
        EvmNetwork(534351, "Scroll Sepolia", "ETH", is_test=True),
        EvmNetwork(57054, "Sonic Blaze", "S", is_test=True),
        EvmNetwork(1301, "Unichain Sepolia", "ETH", is_test=True),
        EvmNetwork(4801, "World Chain Sepolia", "ETH", is_test=True),
        EvmNetwork(300, "ZKsync Sepolia", "ETH", is_test=True),
        # Anvil and Hardhat use the first of these ids by default, and geth's dev mode uses the second.
        EvmNetwork(31337, "Local chain", "ETH", is_test=True),
        EvmNetwork(1337, "Local dev chain", "ETH", is_test=True),
    )
}
# The main networks and the names of the test networks, in the order in which forms offer them.
KNOWN_CHAINS = tuple(chain for chain, network in NETWORKS.items() if not network.is_test)
TEST_NETWORKS: Mapping[str, str] = {chain: each.name for chain, each in NETWORKS.items() if each.is_test}
# No token may use these symbols. Otherwise the token and the coin would share a spending limit. The set never
# grows, because a stored address book with such a token would no longer parse.
NATIVE_SYMBOLS = frozenset({"ETH", "BNB", "xDAI", "POL", "AVAX", "SOL", "TRX", "BTC", "test BTC"})


def display_name(chain: str) -> str:
    """Return the display name of an effect's chain, such as "Ethereum" for "chain 1".

    Test networks and other chains are returned unchanged.
    """
    network = NETWORKS.get(chain)
    return network.name if network and not network.is_test else chain


def labelled_name(chain: str) -> str:
    """Return the display name, or a test network's name together with its chain id."""
    return f"{TEST_NETWORKS[chain]} ({chain})" if chain in TEST_NETWORKS else display_name(chain)


def canonical_name(name: str) -> str:
    """Return the name that effects use for a network's name, such as "chain 1" for "Ethereum".

    Other names are returned unchanged.
    """
    return next((chain for chain, each in NETWORKS.items() if each.name.lower() == name.lower()), name)


def native_symbol(chain: str) -> str:
    """Return the symbol of the chain's coin if it is the same in every vault, or else "".

    `AddressBook.find_token` names the coins of the other networks, because a vault's own entries come first.
    """
    network = NETWORKS.get(chain)
    return network.symbol if network and network.is_fixed else ""
