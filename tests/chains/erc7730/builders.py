"""Builders of descriptors and calls for the ERC-7730 tests."""

import json
from dataclasses import dataclass, field

from chains.decoders.abi_types import AbiFunction
from chains.erc7730.descriptor import Descriptor, parse_document
from chains.erc7730.rendering import Container, describe_call

CONTRACT = "0x1111111254EEB25477B68fb85Ed929f73A960582"
USDC = "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48"
ALICE = "0x52908400098527886E0F7030069857D2E4169EE7"
BOB = "0x8617E340B3D01FA5F11F306F4090FD50E238070D"
REGISTRY_ARCHIVE = "vectors/erc7730/registry.tar.gz"


@dataclass
class FakeDirectory:
    """A directory that knows Alice and USDC on Ethereum, and assigns its descriptors to every contract."""

    descriptors: list = field(default_factory=list)

    def find_name(self, chain_id, address):
        return "Alice" if (chain_id, address) == (1, ALICE) else None

    def find_token(self, chain_id, address):
        return ("USDC", 6) if (chain_id, address) == (1, USDC) else None

    def find_descriptors(self, chain_id, address):
        return self.descriptors


def document(signature, fields, metadata=None, **format):
    """Return a descriptor of `CONTRACT` on Ethereum with one format."""
    return {
        "context": {"contract": {"deployments": [{"chainId": 1, "address": CONTRACT.lower()}]}},
        "metadata": {"owner": "Acme", **(metadata or {})},
        "display": {"formats": {signature: {"intent": "Act", "fields": fields, **format}}},
    }


def load(value):
    return Descriptor.from_document(parse_document(json.dumps(value)))


def call_data(signature, *words):
    """Return call data of these words: integers, addresses, or bytes that are padded to whole words."""
    encoded = (
        each.ljust(-(-len(each) // 32) * 32, b"\0")
        if isinstance(each, bytes)
        else ((int(each, 16) if isinstance(each, str) else each) % 2**256).to_bytes(32)
        for each in words
    )
    return AbiFunction.parse(signature).selector + b"".join(encoded)


def describe(value, data, chain_id=1, to=CONTRACT):
    return describe_call(Container(chain_id, to, 10**18, BOB), data, FakeDirectory([load(value)]))


def render(signature, fields, *words, **options):
    return describe(document(signature, fields, **options), call_data(signature, *words))


def pairs(fields):
    return [(each.label, each.value) for each in fields]
