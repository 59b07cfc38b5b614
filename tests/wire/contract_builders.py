"""Builders of address books with contracts, and of calls that their descriptors describe."""

from dataclasses import replace

from chains.addresses import evm_checksum_address
from mpc.encoding import tagged_hash
from tests.chains.erc7730.builders import CONTRACT, call_data, document
from tests.chains.evm_builders import BOOK, USDC_TEXT, transaction
from wire.policy.address_book import NamedContract
from wire.policy.contract_descriptors import ContractDescriptors

SIGNATURE = "swap(address token,uint256 amount,address receiver,uint256 deadline)"
AMOUNT = {"path": "amount", "label": "Send", "format": "tokenAmount", "params": {"tokenPath": "token"}}
RECEIVER = {"path": "receiver", "label": "Beneficiary", "format": "addressName"}
SWAP = document(SIGNATURE, [AMOUNT, RECEIVER], intent="Swap")
ROUTER = {"name": "Router", "chain": "chain 1", "address": CONTRACT}
THIEF = "0x" + "66" * 20


def swap_data(receiver):
    return call_data(SIGNATURE, USDC_TEXT, 1_500_000, receiver, 1_900_000_000)


def call(data, to=CONTRACT, **options):
    return transaction(bytes.fromhex(to[2:]), data, **options)


def bound_to(value, address, chain_id=1):
    """Return a descriptor for calls with another deployment."""
    return value | {"context": {"contract": {"deployments": [{"chainId": chain_id, "address": address}]}}}


def book_with(*documents, name="Router", address=CONTRACT):
    """Return `BOOK` with one contract. Nothing checks that its descriptors are made for it."""
    descriptors = ContractDescriptors.from_documents(documents)
    contract = NamedContract(name, "chain 1", address, descriptors.hash)
    return replace(BOOK, contracts=(contract,)).with_descriptors([descriptors])


def many_contracts(count):
    """Return contracts as the API takes them, each with its own descriptor."""
    addresses = (evm_checksum_address(tagged_hash("contract", bytes([at]))[:20]) for at in range(count))
    return [
        {"name": f"Pool {at}", "chain": "chain 1", "address": address, "descriptor": bound_to(SWAP, address)}
        for at, address in enumerate(addresses)
    ]
