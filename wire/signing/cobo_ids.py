"""The ids in Cobo's API. Each is computed, so that a node can resolve it without the coordinator (R35)."""

import re
from uuid import UUID

from mpc.encoding import tagged_hash
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.transfer_request import list_assets

CHAIN_NAMES = {
    1: "ETH",
    10: "OPT_ETH",
    56: "BSC_BNB",
    137: "MATIC",
    8453: "BASE_ETH",
    42161: "ARBITRUM_ETH",
    43114: "AVAXC",
    84532: "TBASE_SETH",
    11155111: "SETH",
}
BITCOIN_NAMES = {
    "btc": "BTC",
    "btc-testnet4": "TESTNET4_BTC",
    "btc-signet": "SIGNET_BTC",
    "btc-regtest": "REGTEST_BTC",
}
_IRREGULAR_TOKENS = {"ARBITRUM_USDC": "ARBITRUM_USDCOIN", "MATIC_USDC": "MATIC_USDC2"}


def chain_name(chain_id: int) -> str:
    """Return the id of a chain, which is also that of its coin."""
    return CHAIN_NAMES.get(chain_id, f"EVM{chain_id}")


def token_name(chain_id: int, contract: str, symbol: str) -> str:
    coin = chain_name(chain_id)
    name = f"{coin.partition('_')[0]}_{symbol.upper()}"
    return (_IRREGULAR_TOKENS | {coin: f"{coin}_TOKEN"}).get(name, name) if contract else coin


def _list_possible_chains(name: str) -> set[int]:
    return {*CHAIN_NAMES, *map(int, re.findall("^EVM([1-9][0-9]{0,14})", name))}


def find_chain(name: str, field: str = "chain_id") -> int:
    for chain_id in _list_possible_chains(name):
        if chain_name(chain_id) == name:
            return chain_id
    raise WireError(field, f"{name} is not a supported EVM chain")


def find_token(book: AddressBook, name: str) -> tuple[int, NamedToken]:
    assets = ((chain, each) for chain in _list_possible_chains(name) for each in list_assets(book, chain))
    found = [(chain, each) for chain, each in assets if token_name(chain, each.contract, each.symbol) == name]
    if len(found) != 1:
        raise WireError("token_id", f"{name} must name exactly one EVM asset of the vault's address book")
    return found[0]


def derive_wallet_id(vault_id: str, prefix: str) -> str:
    """Return the UUID that starts with the eight hex digits `prefix`, and whose rest names the vault."""
    tag = tagged_hash("quorate/cobo-wallet/v1", vault_id.encode(), prefix.encode())
    return prefix + str(UUID(bytes=tag[:16], version=4))[8:]


def derive_transaction_id(vault_id: str, request_id: str) -> str:
    tag = tagged_hash("quorate/cobo-transaction/v1", vault_id.encode(), request_id.encode())
    return str(UUID(bytes=tag[:16], version=4))
