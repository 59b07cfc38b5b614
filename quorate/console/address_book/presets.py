"""Well-known stablecoins and test coins that can be added to an address book with one click.

A preset only fills in a row, which the holders still vote on. Every contract address is from the issuer's own
publication, which its `Source` names. Bridged tokens of other issuers are left out.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from chains.evm_networks import COIN_DECIMALS, NATIVE_SYMBOLS, NETWORKS, TEST_NETWORKS, evm_chain_id

# Limits add up amounts by symbol, so an asset without value must not have the symbol of a real one.
_TEST_PREFIX = "test"


@dataclass(frozen=True)
class Source:
    """An issuer's publication of its contract addresses, by chain."""

    symbol: str
    decimals: int
    issuer: str
    url: str
    contracts: Mapping[str, str]


@dataclass(frozen=True)
class Preset:
    """A token for the address book. A network's coin has no `contract` and no `source`."""

    symbol: str
    chain: str
    contract: str
    decimals: int
    source: Source | None = None

    @property
    def id(self) -> str:
        return f"{self.symbol}-{evm_chain_id(self.chain) or self.chain}"

    @property
    def row(self) -> tuple[str, ...]:
        """Return the preset as a row of the table of tokens."""
        return self.symbol, self.chain, self.contract, str(self.decimals)


_PAXOS_DOCS = "https://github.com/paxosglobal/docs-mintlify/blob"
_SOURCES = (
    # This page also gives the decimals, and the chain ids of the test networks.
    Source(
        "USDC",
        6,
        "Circle",
        "https://github.com/circlefin/skills/blob/04cbd18fdf7e2e459452f2a94594fb5c526d9908"
        "/plugins/circle/skills/use-usdc/SKILL.md",
        {
            "chain 1": "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48",
            "chain 42161": "0xaf88d065e77c8cC2239327C5EDb3A432268e5831",
            "chain 43114": "0xB97EF9Ef8734C71904D8002F8b6Bc66Dd9c48a6E",
            "chain 8453": "0x833589fCD6eDb6E08f4c7C32D4f71b54bdA02913",
            "chain 10": "0x0b2C639c533813f4Aa9D7837CAf62653d097Ff85",
            "chain 137": "0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359",
            "Solana": "EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v",
            "chain 11155111": "0x1c7D4B196Cb0C7B01d743Fbc6116a902379C7238",
            "chain 421614": "0x75faf114eafb1BDbe2F0316DF893fd58CE46AA4d",
            "chain 43113": "0x5425890298aed601595a70AB815c96711a31Bc65",
            "chain 84532": "0x036CbD53842c5426634e7929541eC2318f3dCF7e",
            "chain 11155420": "0x5fd84259d66Cd46123540766Be93DFE6D43130D7",
            "chain 80002": "0x41E94Eb019C0762f9Bfcf9Fb1E58725BfB0e7582",
        },
    ),
    # The token list of Tether's own wallet kit also gives the decimals.
    Source(
        "USDT",
        6,
        "Tether",
        "https://github.com/tetherto/wdk-cli/blob/23126ec0adb7409fa6d9eaa187e4f70ea12e6671/wdk.tokens.json",
        {
            "chain 1": "0xdAC17F958D2ee523a2206206994597C13D831ec7",
            "chain 43114": "0x9702230A8Ea53601f5cD2dc00fDBc13d4dF4A8c7",
            "Solana": "Es9vMFrzaCERmJfrF4H2FYD4KCoNkY11McCe8BenwNYB",
            "Tron": "TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t",
            "chain 11155111": "0xd077A400968890Eacc75cdc901F0356c943e4fDb",
        },
    ),
    # The token definitions of Circle's own SDK also give the decimals.
    Source(
        "EURC",
        6,
        "Circle",
        "https://www.npmjs.com/package/@circle-fin/bridge-kit/v/1.15.1",
        {
            "chain 1": "0x1aBaEA1f7C830bD89Acc67eC4af516284b1bC33c",
            "chain 43114": "0xC891EB4cbdEFf6e073e859e987815Ed1505c2ACD",
            "chain 8453": "0x60a3E35Cc302bFA44Cb288Bc5a4F316Fdb1adb42",
            "Solana": "HzwqbKZw8HxMN6bF2yFZNrht3c2iXXzpKcFu7uBEDKtr",
            "chain 11155111": "0x08210F9170F89Ab7658F0B5E3fF39b0E03C594D4",
            "chain 84532": "0x808456652fdb597867f38412077A9182bf77359F",
        },
    ),
    # The decimals are from contracts/PYUSD.sol in github.com/paxosglobal/pyusd-contract. Circle's SDK lists
    # the same three addresses with the same decimals.
    Source(
        "PYUSD",
        6,
        "Paxos",
        f"{_PAXOS_DOCS}/0dfc2fb9d7a6a82ac2a20d1bf845bd451f098506/guides/stablecoin/pyusd/mainnet.mdx",
        {
            "chain 1": "0x6c3ea9036406852006290770BEdFcAbA0e23A0e8",
            "chain 42161": "0x46850aD61C2B7d64d08c9C754F45254596696984",
            "Solana": "2b1kV6DkPAnxd5ixfnxCpjxmKwqjjaYmCZfHsFu24GXo",
        },
    ),
    Source(
        "PYUSD",
        6,
        "Paxos",
        f"{_PAXOS_DOCS}/1320e99a1ad36419d41cc7452d5012daf9bfcab3/guides/stablecoin/pyusd/testnet.mdx",
        {"chain 11155111": "0xCaC524BcA292aaade2DF8A05cC58F0a65B1B3bB9"},
    ),
    # The decimals are from contracts/USDG.sol in github.com/paxosglobal/usdg-contract.
    Source(
        "USDG",
        6,
        "Paxos",
        f"{_PAXOS_DOCS}/1320e99a1ad36419d41cc7452d5012daf9bfcab3/guides/stablecoin/usdg/mainnet.mdx",
        {"chain 1": "0xe343167631d89B6Ffc58B88d6b7fB0228795491D"},
    ),
    # Sky's list calls this contract MCD_DAI. The decimals are from the contract's page on etherscan.io.
    Source(
        "DAI",
        18,
        "Sky (MakerDAO)",
        "https://github.com/sky-ecosystem/spells-mainnet/blob/1427fb6e8dfd9b67ca79c99a539c7958a4a19755"
        "/src/test/addresses_mainnet.sol",
        {"chain 1": "0x6B175474E89094C44Da98b954EedeAC495271d0F"},
    ),
)


def _list_presets() -> Iterator[Preset]:
    for source in _SOURCES:
        for chain, contract in source.contracts.items():
            prefix = _TEST_PREFIX if chain in TEST_NETWORKS else ""
            yield Preset(prefix + source.symbol, chain, contract, source.decimals, source)
    # A spending tier can name these coins only if the address book lists them.
    for chain, network in NETWORKS.items():
        if network.symbol not in NATIVE_SYMBOLS:
            yield Preset(network.symbol, chain, "", COIN_DECIMALS)


PRESETS = tuple(_list_presets())
_BY_CONTRACT = {(preset.chain, preset.contract): preset for preset in PRESETS}
_BY_SYMBOL = {(preset.chain, preset.symbol.lower()): preset for preset in PRESETS}


def find_by_contract(chain: str, contract: str) -> Preset | None:
    return _BY_CONTRACT.get((chain, contract))


def find_by_symbol(chain: str, symbol: str) -> Preset | None:
    return _BY_SYMBOL.get((chain, symbol.lower()))
