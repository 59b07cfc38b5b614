"""The coins in the table of EVM networks: names, spending tiers, and the address books of older releases."""

import pytest

from chains.decoders.evm_contracts import native_coin
from chains.evm_networks import NATIVE_SYMBOLS, NETWORKS, display_name
from tests.chains.evm_builders import PAYEE, USDC_TEXT, transaction
from tests.chains.library_transactions import BOOK, library_batch
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import intent, policy
from verifier import quorate_read as reader
from verifier import quorate_verify
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook, AttachedAddressBook, NamedToken
from wire.policy.required_approvals import source_approvals_needed
from wire.policy.vault_policy import SpendingTier, VaultPolicy
from wire.signing.transfer_request import find_asset
from wire.typed_input import parse_chain

LINEA, MANTLE, SEPOLIA, HOODI = 59144, 5000, 11155111, 560048


def token(chain_id, symbol, contract="", decimals=18):
    return NamedToken(f"chain {chain_id}", contract, symbol, decimals)


def parsed_book(*tokens):
    return AddressBook.parse(AddressBook(tokens=tokens).encode())


def coin_of(book, chain_id):
    """Return the coin's symbol and decimals, on which the node and the verifier must agree."""
    chain = f"chain {chain_id}"
    named = book.symbol_and_decimals(native_coin(chain))
    assert reader.Book.of({"book": book.to_json()}).symbol_and_decimals(reader.native_coin(chain)) == named
    return named


def test_every_networks_native_coin_is_known_without_an_address_book():
    for chain, network in NETWORKS.items():
        assert coin_of(AddressBook(), network.id) == (network.symbol, 18)
        assert (parse_chain(network.name), reader.chain_name(chain)) == (chain, display_name(chain))
        for typed in (network.coin, network.coin.lower(), network.symbol):
            assert find_asset(AddressBook(), network.id, typed, "asset") == token(network.id, network.symbol)
    assert {*reader.CHAINS, *reader.NAMEABLE_COINS} == {*NETWORKS}


def test_the_coins_of_release_0_3_0_have_their_symbol_in_every_address_book():
    assert AddressBook().find_asset("chain 137", "POL") == native_coin("chain 137")
    with pytest.raises(WireError, match="already has a symbol"):
        parsed_book(token(137, "Own"))


def test_no_test_coin_has_the_symbol_of_a_real_coin():
    test, real = (
        {each.symbol for each in NETWORKS.values() if each.is_test == flag} for flag in (True, False)
    )
    assert not test & (real | NATIVE_SYMBOLS)
    for chain_id, symbol in ((1, "testETH"), (LINEA, "testETH"), (MANTLE, "ETH"), (97, "ETH")):
        with pytest.raises(WireError, match="add other assets"):
            find_asset(AddressBook(), chain_id, symbol, "asset")


def test_the_address_book_can_still_name_every_coin_that_release_0_3_0_did_not_know():
    first = {1, 10, 56, 100, 137, 8453, 42161, 43114}
    for network in (each for each in NETWORKS.values() if each.id not in first):
        for symbol in ("ETH", "Own"):
            book = parsed_book(token(network.id, symbol))
            assert coin_of(book, network.id) == (symbol, 18)
            assert book.list_assets(f"chain {network.id}") == [token(network.id, symbol)]


@pytest.mark.parametrize("entry", [token(SEPOLIA, "Own"), token(SEPOLIA, "testETH")])
def test_the_name_that_wallets_use_does_not_select_a_coin_that_the_address_book_lists(entry):
    assert find_asset(parsed_book(entry), SEPOLIA, entry.symbol, "asset") == entry
    with pytest.raises(WireError, match=f"must be one of {entry.symbol} on"):
        find_asset(parsed_book(entry), SEPOLIA, "ETH", "asset")


@pytest.mark.parametrize(
    ("entry", "chain_id", "typed", "symbol"),
    [
        (token(1, "MNT", USDC_TEXT), MANTLE, "MNT", "native MNT"),
        (token(1, "mnt", USDC_TEXT), MANTLE, "MNT", "native MNT"),
        (token(5003, "MNT"), MANTLE, "MNT", "native MNT"),
        (token(1, "testETH", USDC_TEXT), SEPOLIA, "ETH", "native testETH"),
        (token(HOODI, "testETH", USDC_TEXT), SEPOLIA, "testETH", "native testETH"),
        (token(LINEA, "testETH"), SEPOLIA, "ETH", "native testETH"),
        (token(777, "testETH"), SEPOLIA, "ETH", "native testETH"),
        (token(HOODI, "testETH"), SEPOLIA, "ETH", "testETH"),
        (token(SEPOLIA, "testETH"), SEPOLIA, "testETH", "testETH"),
        (token(777, "ETH"), LINEA, "ETH", "ETH"),
    ],
)
def test_a_coin_never_shares_its_symbol_with_another_listed_asset(entry, chain_id, typed, symbol):
    book = parsed_book(entry)
    assert coin_of(book, chain_id) == (symbol, 18)
    assert find_asset(book, chain_id, typed, "asset") == token(chain_id, symbol)


def test_an_attached_address_book_also_knows_the_coins():
    book = BOOK.with_descriptors(())
    assert isinstance(book, AttachedAddressBook)
    assert book.find_token(f"chain {LINEA}", "") == token(LINEA, "ETH")


def test_a_listed_token_keeps_the_symbol_of_its_own_networks_coin():
    wrapped = token(42220, "CELO", USDC_TEXT)
    book = parsed_book(wrapped)
    assert find_asset(book, 42220, "CELO", "asset") == wrapped
    assert book.find_asset("chain 42220", "CELO").contract == USDC_TEXT
    assert find_asset(book, 42220, "native CELO", "asset") == token(42220, "native CELO")


@pytest.mark.parametrize("tokens", [(), (token(777, "USDC", USDC_TEXT),)])
def test_the_error_for_another_network_shows_the_entry_that_adds_its_coin(tokens):
    with pytest.raises(WireError) as refused:
        find_asset(parsed_book(*tokens), 777, "ETH", "asset")
    entry = '{"chain": "chain 777", "contract": "", "symbol": "...", "decimals": 18}'
    assert f"add {entry} to the tokens" in refused.value.message


def with_tier(book, **limits):
    return policy(
        book=book, spending=(SpendingTier({name: most * 10**36 for name, most in limits.items()}, 3),)
    )


def test_a_policy_that_older_nodes_refuse_is_still_refused():
    with pytest.raises(WireError, match="add this coin as a token without a contract"):
        VaultPolicy.parse(with_tier(AddressBook(), ETH=1, testETH=1).encode())
    with pytest.raises(WireError, match="is neither a native coin nor a token"):
        VaultPolicy.parse(with_tier(AddressBook(), ETH=1, DOGE=1).encode())
    VaultPolicy.parse(with_tier(parsed_book(token(SEPOLIA, "testETH")), testETH=1).encode())
    contract = {"name": "Pool", "chain": f"chain {LINEA}", "address": USDC_TEXT, "asset": "ETH"}
    with pytest.raises(WireError, match="add ETH to the tokens"):
        AddressBook.from_json({"payees": [], "tokens": [], "contracts": [contract]})


def coin_payment(chain_id):
    return evm_batch(transaction(PAYEE, value=10**18, chain=chain_id))


@pytest.mark.parametrize(
    ("batch", "needed"),
    [
        (coin_payment(1), 2),
        (coin_payment(LINEA), 2),
        (coin_payment(SEPOLIA), 3),
        (library_batch("solana kit: deactivate"), 2),
        # Only with the fee for several signatures does this payment of 125 TRX exceed the tier.
        (library_batch("tron: deposit without a memo"), 3),
    ],
)
def test_r35_nodes_and_the_verifier_count_every_networks_coin_and_fee(batch, needed):
    rules, asked = with_tier(AddressBook(), ETH=2, SOL=1, TRX=127), intent("Sign", sign=batch)
    assert source_approvals_needed("Sign", 2, 3, rules, asked.decoded_payloads) == needed
    assert quorate_verify.required_votes(asked.to_json(), (), rules.to_json())[0].needed == needed
