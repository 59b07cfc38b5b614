"""The names of the networks and their coins, for people and in address books."""

from functools import cache

from chains.address_validation import bitcoin_script
from chains.addresses import bitcoin_script_address
from chains.amounts import format_decimal
from chains.bitcoin.transfers import DECIMALS, NETWORKS
from wire.policy.address_book import NamedToken
from wire.typed_input import parse_chain

NETWORK_NAMES = {
    "btc": "Bitcoin",
    "btc-testnet4": "Bitcoin Testnet4",
    "btc-signet": "Bitcoin Signet",
    "btc-regtest": "Bitcoin Regtest",
}


@cache
def get_coin(network: str) -> NamedToken:
    """Return the coin as nodes name it. Test coins have their own symbol, so they never add up with BTC."""
    return NamedToken(
        parse_chain(NETWORK_NAMES[network]), "", "BTC" if network == "btc" else "test BTC", DECIMALS
    )


def format_coins(network: str, satoshis: int) -> str:
    return f"{format_decimal(satoshis, DECIMALS)} {get_coin(network).symbol}"


def format_script(network: str, script: bytes) -> str:
    return bitcoin_script_address(script, NETWORKS[network])


def list_scripts(address: str) -> set[str]:
    """Return the address's script if any network has such an address, or else nothing."""
    return {bitcoin_script(address, each).hex() for each in set(NETWORKS.values())} - {""}
