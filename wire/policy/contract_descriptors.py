"""The ERC-7730 descriptors of a contract in an address book, as an attachment of the vault policy (R35)."""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from typing import Annotated, Self

from chains.decoders.effects import DecodeError
from chains.erc7730.descriptor import MAX_BYTES, Descriptor, JsonObject, parse_document
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Record, texts
from wire.policy.attachments import MAX_ATTACHMENT_BYTES, attachment_hash

# The registry has one file for a contract's calls, and often one for each type of EIP-712 message.
MAX_DOCUMENTS = 32
# The preview of a policy change lists every function and message type.
MAX_FORMATS = 1000
# The attachments of all contracts in an address book have at most this size together.
MAX_TOTAL_BYTES = 16 << 20


@dataclass(frozen=True)
class ContractDescriptors(Record):
    """The descriptors of one contract, with their includes resolved.

    Each document is JSON text inside a string, because a descriptor may have numbers and text that canonical
    JSON forbids (R8). The documents together have at most `chains.erc7730.descriptor.MAX_BYTES`.
    """

    NAME, VERSION, MAX_BYTES = "descriptor", 1, MAX_ATTACHMENT_BYTES
    # Parsed JSON can take 25 times the memory of its text.
    MAX_LOADED = 8

    documents: Annotated[tuple[str, ...], texts(max_length=MAX_DOCUMENTS)]

    @classmethod
    def from_documents(cls, documents: Iterable[JsonObject], path: str = "") -> Self:
        """Build the attachment from parsed descriptors without includes. Raises WireError."""
        try:
            encoded = [json.dumps(each, separators=(",", ":"), allow_nan=False) for each in documents]
        except ValueError:
            raise WireError(path or cls.NAME, "contains a number that is not valid JSON") from None
        try:
            return cls.from_json({"v": cls.VERSION, "documents": encoded})
        except WireError as error:
            raise WireError(path or cls.NAME, error.message) from None

    def check(self, fields: FieldReader) -> None:
        path = fields.path("documents")
        # Escapes keep U+0000 and unnormalized text out of the attachment, and make characters equal bytes.
        if not all(text.isascii() and text.isprintable() for text in self.documents):
            raise WireError(path, "must be JSON on one line, in ASCII")
        if sum(map(len, self.documents)) > MAX_BYTES:
            raise WireError(path, f"must have at most {MAX_BYTES:,} bytes, including the included files")
        try:
            if not self.descriptors:
                raise WireError(path, "must contain a descriptor")
            if (
                sum(len(each.functions) + len(each.message_formats) for each in self.descriptors)
                > MAX_FORMATS
            ):
                problem = (
                    f"must have at most {MAX_FORMATS:,} functions and messages; remove those you do not use"
                )
                raise WireError(path, problem)
        except DecodeError as error:
            raise WireError(path, f"cannot be used: {error}") from None

    @cached_property
    def descriptors(self) -> tuple[Descriptor, ...]:
        return tuple(Descriptor.from_document(parse_document(text)) for text in self.documents)

    def check_made_for(self, chain_id: int, address: str, path: str) -> None:
        """Raise WireError unless every descriptor describes something, and can apply to this contract."""
        for descriptor in self.descriptors:
            if not descriptor.is_made_for(chain_id, address):
                raise WireError(
                    path,
                    f"is made for another contract or chain than {address} on chain {chain_id}; check the"
                    " address and the network against the descriptor's deployments",
                )
            if not descriptor.functions and not descriptor.message_formats:
                raise WireError(path, "has a file that describes no function and no message")

    @cached_property
    def hash(self) -> bytes:
        """Return the hash by which an address book names this attachment."""
        return attachment_hash(self.encode().decode())
