"""The descriptors and tokens that a user names on the command line."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from chains.decoders.effects import DecodeError
from chains.erc7730.descriptor import (
    MAX_BYTES,
    Descriptor,
    JsonObject,
    parse_document,
    resolve_includes,
)
from signers.errors import NodeError
from signers.input_files import decode_text, read_file
from wire.policy.address_book import AddressBook, NamedToken

# Contracts and token lists use this address for a chain's own coin (ERC-7528).
_COIN_ADDRESS = "0xEeeeeEeeeEeEeeEeEeEeeEEEeeeeEeeeeeeeEEeE"


@dataclass(frozen=True)
class GivenDirectory:
    """A `chains.erc7730.formats.Directory` without names. Its tokens apply on every chain.

    `tokens` maps a contract, spelled as in decoded effects, to its symbol and decimals.
    """

    descriptors: Sequence[Descriptor]
    tokens: Mapping[str, tuple[str, int]]

    def find_name(self, chain_id: int | None, address: str) -> str | None:
        return None

    def find_token(self, chain_id: int | None, address: str) -> tuple[str, int] | None:
        return self.tokens.get(address or _COIN_ADDRESS)

    def find_descriptors(self, chain_id: int | None, address: str) -> Sequence[Descriptor]:
        """Return all descriptors, the generic ones last. Each checks for itself what it is made for."""
        return sorted(self.descriptors, key=lambda descriptor: not descriptor.deployments)

    def address_book(self, chains: Sequence[str]) -> AddressBook:
        """Return an address book that lists the tokens on these chains."""
        return AddressBook(
            tokens=tuple(
                NamedToken(chain, contract, *token)
                for chain in chains
                for contract, token in self.tokens.items()
            )
        )


def load_descriptor(path: Path) -> Descriptor:
    """Read a descriptor or an ABI, with the files that it includes. Raises NodeError."""
    current = path

    def read_included(reference: str) -> JsonObject:
        nonlocal current
        current = _find_included(current, reference)
        return _read_document(current)

    try:
        return Descriptor.from_document(resolve_includes(_read_document(path), read_included))
    except DecodeError as error:
        raise NodeError("bad_descriptor", f"{path.name} cannot be used: {error}") from None


def _read_document(path: Path) -> JsonObject:
    data = read_file(path, MAX_BYTES)
    if len(data) > MAX_BYTES:
        raise DecodeError(f"{path.name} is larger than {MAX_BYTES:,} bytes")
    return parse_document(decode_text(data, path.name))


def _find_included(including: Path, reference: str) -> Path:
    """Return the included file: at its relative path, or else by its name beside the including file."""
    name = reference.rpartition("/")[2]
    candidates = [name] if "://" in reference or reference.startswith("/") else [reference, name]
    for path in (including.parent / candidate for candidate in candidates):
        if path.suffix == ".json" and len(reference) < 255 and path.is_file():
            return path
    raise DecodeError(f"it includes {name[:100]}, which is never downloaded: put that JSON file beside it")
