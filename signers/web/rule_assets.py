"""The assets that a limit can name, from the node's own tables and a vault's verified address book."""

from chains.evm_networks import NETWORKS, TEST_NETWORKS
from signers.checks.rules.spending_limits import ANYBODY, SpendingLimits
from signers.errors import NodeError
from wire.policy.address_book import AddressBook
from wire.typed_input import chain_name

_OTHER_COINS = {"BTC": "Bitcoin", "SOL": "Solana", "TRX": "Tron", "test BTC": "Bitcoin's test networks"}


def list_networks(book: AddressBook) -> dict[str, list[str]]:
    """Return the chains of each asset, by its symbol."""
    networks = {symbol: [chain] for symbol, chain in _OTHER_COINS.items()}
    for chain in dict.fromkeys((*NETWORKS, *(token.chain for token in book.tokens))):
        for asset in book.list_assets(chain):
            networks.setdefault(asset.symbol, []).append(chain)
    return networks


def list_choices(book: AddressBook) -> dict[str, dict[str, str]]:
    """Return the label of each symbol, by heading. The networks that the address book uses come first."""
    used = {each.chain for entries in (book.payees, book.tokens, book.contracts) for each in entries}
    choices: dict[str, dict[str, str]] = {
        "This vault's networks": {},
        "Main networks": {},
        "Test networks": {},
    }
    own, main, test = choices.values()
    for symbol, chains in sorted(list_networks(book).items()):
        first = min(chains, key=lambda chain: chain not in used)
        group = own if first in used else test if first in TEST_NETWORKS or symbol == "test BTC" else main
        group[symbol] = f"{symbol} on {chain_name(first)}" + f" and {len(chains) - 1} more" * (
            len(chains) > 1
        )
    return choices


def describe_networks(rule: SpendingLimits, book: AddressBook) -> list[str]:
    """Return the networks on which the rule can pay each asset, in words.

    Raises NodeError if it can never pay one of its assets, or none of its recipients.
    """
    networks, symbols, fees = list_networks(book), rule.per_day or {}, rule.fee_limit or {}
    payable = {chain for coin in book.fee_symbols(symbols) if fees.get(coin) for chain in networks[coin]}
    for symbol in symbols:
        if payable.isdisjoint(networks[symbol]):
            raise NodeError(
                "bad_rule",
                f"fees count too, so the coin of {chain_name(networks[symbol][0])} needs a limit, with a"
                f" highest fee above 0, before {symbol} can be paid",
            )
    names = {
        each.name for entries in (book.payees, book.contracts) for each in entries if each.chain in payable
    }
    if not {ANYBODY, *names} & {*(rule.to or ())}:
        raise NodeError("bad_rule", "no listed recipient is on a network of these assets: check the assets")
    # A Safe's payment has no fee, so it also matches on a network whose coin has no limit.
    return [f"{symbol} on {', '.join(map(chain_name, networks[symbol]))}" for symbol in symbols]
