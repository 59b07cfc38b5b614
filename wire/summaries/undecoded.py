"""The rows that say what is still known about a payload that cannot be decoded."""

from collections.abc import Iterator

from chains import evm_networks
from chains.addresses import evm_checksum_address
from chains.decoders.abi_types import SELECTOR_SIZE
from chains.decoders.effects import UnknownEffect
from chains.decoders.evm_contracts import native_coin
from chains.decoders.evm_lookalikes import guess_transaction
from chains.decoders.registry import parse_transaction
from wire.intents.payloads import DecodedMessage, DecodedPayload
from wire.policy.address_book import AddressBook
from wire.summaries.effects import format_amount
from wire.summaries.facts import Fact


def guessed_facts(payload: DecodedPayload, book: AddressBook) -> Iterator[Fact]:
    """Yield the chain, contract, function, value and fee of bytes that only resemble an EVM transaction."""
    if (
        not isinstance(payload, DecodedMessage)
        or payload.hash != "keccak256"
        or not isinstance(payload.effects[0], UnknownEffect)
        or parse_transaction(payload.scheme, payload.hash, payload.data)
        or (guess := guess_transaction(payload.data)) is None
    ):
        return
    chain = evm_networks.evm_chain(guess.chain_id)
    yield Fact(
        "Resembles",
        f"An EVM transaction on {evm_networks.labelled_name(chain)}",
        warning="The next rows are a guess",
    )
    # The address gets no name, because a name would lend trust to the guess.
    yield Fact("Contract" if guess.data else "Sent to", address=evm_checksum_address(guess.to))
    if guess.data:
        yield Fact("Function", f"0x{guess.data[:SELECTOR_SIZE].hex()}")
    yield Fact("Value", format_amount(native_coin(chain), guess.value, book))
    yield Fact("Maximum fee", format_amount(native_coin(chain), guess.max_fee, book))
