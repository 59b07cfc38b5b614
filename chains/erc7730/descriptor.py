"""Parser for ERC-7730 descriptors of versions 1 and 2, and for plain JSON ABIs.

A descriptor is untrusted. This module checks its size and what it is bound to. Its display formats are
checked when they are used (`chains.erc7730.rendering`), so that a faulty format disables only itself.
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Self

from chains.decoders.abi_types import AbiFunction
from chains.decoders.effects import DecodeError
from chains.decoders.eip712 import TypedData

JsonObject = dict[str, Any]

# The largest descriptor in the public registry has about 480 kB.
MAX_BYTES = 1 << 20
_MAX_DEPTH, _MAX_INCLUDES = 48, 7
_VERSION = re.compile(r"erc7730-v([0-9]{1,9})")
_SUPPORTED_VERSIONS = (1, 2)
_ADDRESS, _SELECTOR = re.compile(r"0x[0-9a-fA-F]{40}"), re.compile(r"0x[0-9a-fA-F]{8}")
_JSON_NAMES = {dict: "an object", list: "a list", str: "a string", int: "an integer", bool: "true or false"}


def member[T](parent: JsonObject, name: str, default: T) -> T:
    """Return a member of a JSON object, or `default`. Raises `DecodeError` if its type is another."""
    value = parent.get(name)
    if value is None:
        return default
    if type(value) is not type(default):
        raise DecodeError(f"{name[:40]!a} in the descriptor must be {_JSON_NAMES[type(default)]}")
    return value


def objects(parent: JsonObject, name: str) -> list[JsonObject]:
    """Return a member that is a list of JSON objects. Raises `DecodeError`."""
    entries: list[Any] = member(parent, name, [])
    if not all(isinstance(entry, dict) for entry in entries):
        raise DecodeError(f"{name!a} in the descriptor must be a list of objects")
    return entries


def child(parent: JsonObject, *names: str) -> JsonObject:
    """Return a nested JSON object, which is empty if it is missing. Raises `DecodeError`."""
    for name in names:
        parent = member(parent, name, {})
    return parent


def parse_document(text: str) -> JsonObject:
    """Parse the JSON of a descriptor. An ABI, alone or in a compiler's output, becomes a descriptor.

    The result may still include another file (`merge_included`). Raises `DecodeError`.
    """
    if len(text.encode(errors="replace")) > MAX_BYTES:
        raise DecodeError(f"the descriptor is larger than {MAX_BYTES:,} bytes")
    try:
        document = json.loads(text, object_pairs_hook=_reject_duplicate_keys)
    except DecodeError:
        raise
    except ValueError, RecursionError:
        raise DecodeError("the descriptor is not valid JSON") from None
    _check_depth(document, 0)
    abi = document.get("abi") if isinstance(document, dict) else document
    if isinstance(abi, list):
        return {"context": {"contract": {"abi": abi}}}
    if not isinstance(document, dict) or not document.keys() & {"context", "display", "includes"}:
        raise DecodeError("the file is neither an ERC-7730 descriptor nor an ABI")
    version = _VERSION.search(member(document, "$schema", ""))
    if version and int(version[1]) not in _SUPPORTED_VERSIONS:
        raise DecodeError(f"the descriptor has version {version[1]}, but only versions 1 and 2 are supported")
    return document


def merge_included(document: JsonObject, included: JsonObject) -> JsonObject:
    """Merge the file that `document` includes into it ("Organizing files" in ERC-7730).

    The result includes whatever the included file includes.
    """
    return _merge(included, {name: value for name, value in document.items() if name != "includes"})


def resolve_includes(document: JsonObject, read: Callable[[str], JsonObject]) -> JsonObject:
    """Merge all included files into `document`. `read` parses the file that `includes` names.

    Raises `DecodeError`.
    """
    for _ in range(_MAX_INCLUDES + 1):
        if "includes" not in document:
            return document
        document = merge_included(document, read(member(document, "includes", "")))
    raise DecodeError(f"its includes are circular, or more than {_MAX_INCLUDES} files deep")


def resolve_files(texts: Mapping[str, str]) -> list[JsonObject]:
    """Return the descriptors among files that are given by name, with the files that they include merged in.

    An included file is found by the last part of its path, and is never downloaded. Raises `DecodeError`.
    """
    documents: dict[str, JsonObject] = {}
    for path, text in texts.items():
        name = _file_name(path)
        if name in documents:
            raise DecodeError(f"two files have the name {name[:100]!a}")
        try:
            documents[name] = parse_document(text)
        except DecodeError as error:
            raise DecodeError(f"{error} ({name[:100]!a})" if len(texts) > 1 else str(error)) from None
    included = set[str]()

    def read(reference: str) -> JsonObject:
        name = _file_name(reference)
        if name not in documents:
            raise DecodeError(f"it includes {name[:100]!a}, which is never downloaded: add that file")
        included.add(name)
        return documents[name]

    # The order is fixed, so that the same files always give the same hash.
    resolved = {name: resolve_includes(documents[name], read) for name in sorted(documents)}
    return [document for name, document in resolved.items() if name not in included]


def _file_name(path: str) -> str:
    return path.rpartition("/")[2]


def _merge(base: JsonObject, override: JsonObject) -> JsonObject:
    merged = dict(base)
    for name, value in override.items():
        if isinstance(value, dict) and isinstance(base.get(name), dict):
            value = _merge(base[name], value)
        elif name == "fields" and isinstance(value, list) and isinstance(base.get(name), list):
            value = _merge_fields(objects(base, name), objects(override, name))
        merged[name] = value
    return merged


def _merge_fields(base: list[JsonObject], override: list[JsonObject]) -> list[JsonObject]:
    """Merge the fields that have the same path, and append the others."""
    merged = list(base)
    positions = {member(field, "path", "").removeprefix("#."): index for index, field in enumerate(base)}
    for field in override:
        path = member(field, "path", "").removeprefix("#.")
        if path and path in positions:
            merged[positions[path]] = _merge(merged[positions[path]], field)
        else:
            merged.append(field)
    return merged


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> JsonObject:
    members = dict(pairs)
    if len(members) < len(pairs):
        raise DecodeError("the descriptor contains a duplicate key")
    return members


def _check_depth(value: Any, depth: int) -> None:
    if depth > _MAX_DEPTH:
        raise DecodeError(f"the descriptor is nested deeper than {_MAX_DEPTH} levels")
    if isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            _check_depth(each, depth + 1)


@dataclass(frozen=True)
class Descriptor:
    """A descriptor without includes.

    `deployments` has the chain ids and lower-case addresses that it is made for. It is empty for a generic
    descriptor, such as an ABI or that of a factory's contracts, which people must assign to a contract.
    `functions` maps a selector to its function and display format. The format is None if only the ABI has
    the function.
    """

    document: JsonObject
    deployments: frozenset[tuple[int, str]]
    functions: Mapping[bytes, tuple[AbiFunction, JsonObject | None]]

    @classmethod
    def from_document(cls, document: JsonObject) -> Self:
        """Check the result of `parse_document` or `merge_included`. Raises `DecodeError`."""
        if "includes" in document:
            raise DecodeError("the descriptor includes another file, which must be merged into it first")
        context, formats = child(document, "context"), child(document, "display", "formats")
        if ("contract" in context) == ("eip712" in context):
            raise DecodeError('the context of the descriptor must have either "contract" or "eip712"')
        if "eip712" in context:
            binding = child(context, "eip712")
            # These calls check the types on which the other methods rely.
            child(binding, "domain")
            for key in formats:
                child(formats, key)
            return cls(document, frozenset(_parse_deployments(binding)), {})
        binding = child(context, "contract")
        return cls(document, frozenset(_parse_deployments(binding)), _parse_functions(binding, formats))

    @property
    def owner(self) -> str:
        return member(child(self.document, "metadata"), "owner", "")

    @property
    def message_formats(self) -> Mapping[str, JsonObject]:
        """Return the display formats of EIP-712 messages by their type."""
        formats = child(self.document, "display", "formats") if "eip712" in self.document["context"] else {}
        return {key: child(formats, key) for key in formats}

    def is_made_for(self, chain_id: int | None, address: str) -> bool:
        """Return whether the descriptor is generic, or is bound to this contract."""
        domain = child(self.document, "context", "eip712", "domain")
        actual = {"chainId": chain_id, "verifyingContract": address}
        return (not self.deployments or (chain_id, address.lower()) in self.deployments) and all(
            _is_same(value, domain[name]) for name, value in actual.items() if name in domain
        )

    def find_message_format(self, typed_data: TypedData) -> JsonObject | None:
        """Return the display format for an EIP-712 message that meets the descriptor's context, or None."""
        if "eip712" not in self.document["context"]:
            return None
        binding, domain = child(self.document, "context", "eip712"), typed_data.domain
        separator = member(binding, "domainSeparator", "").lower().removeprefix("0x")
        if not (
            self.is_made_for(domain.get("chainId"), domain.get("verifyingContract", ""))
            and separator in ("", typed_data.signed[2:34].hex())
            and all(_is_same(domain.get(name), value) for name, value in child(binding, "domain").items())
        ):
            return None
        formats = child(self.document, "display", "formats")
        # Version 2 names a format by the whole type string, and version 1 by the primary type.
        keys = typed_data.type, typed_data.type.partition("(")[0]
        return next((child(formats, key) for key in keys if key in formats), None)


def _is_same(actual: Any, expected: Any) -> bool:
    """Return whether a value of an EIP-712 domain is the one that a descriptor expects."""
    text = f"0x{actual.hex()}" if isinstance(actual, bytes) else str(actual)
    is_hex = text.startswith("0x")
    return actual is not None and (text.lower() == str(expected).lower() if is_hex else text == str(expected))


def _parse_deployments(binding: JsonObject) -> Iterator[tuple[int, str]]:
    for entry in objects(binding, "deployments"):
        chain_id, address = member(entry, "chainId", 0), member(entry, "address", "")
        if chain_id <= 0 or not _ADDRESS.fullmatch(address):
            raise DecodeError("a deployment in the descriptor lacks a valid chainId or address")
        yield chain_id, address.lower()


def _parse_functions(
    binding: JsonObject, formats: JsonObject
) -> dict[bytes, tuple[AbiFunction, JsonObject | None]]:
    # In version 1 the ABI may be a URL, which is never fetched.
    entries = [] if isinstance(binding.get("abi"), str) else objects(binding, "abi")
    abi = _by_selector([AbiFunction.from_json(each) for each in entries if each.get("type") == "function"])
    described: dict[bytes, tuple[AbiFunction, JsonObject | None]] = {}
    for key in formats:
        if _SELECTOR.fullmatch(key):
            function = abi.get(bytes.fromhex(key[2:]))
            if function is None:
                raise DecodeError(f"the descriptor has a format for {key}, but no ABI with that function")
        else:
            function = AbiFunction.parse(key)
            # Version 1 leaves the parameters' names to the ABI.
            if all(name.isdigit() for name, _ in function.parameters.members):
                function = abi.get(function.selector, function)
        if function.selector in described:
            raise DecodeError(f"the descriptor has two formats for the function {function.name}")
        described[function.selector] = function, child(formats, key)
    return {selector: (function, None) for selector, function in abi.items()} | described


def _by_selector(functions: Sequence[AbiFunction]) -> dict[bytes, AbiFunction]:
    by_selector = {function.selector: function for function in functions}
    if any(str(by_selector[function.selector]) != str(function) for function in functions):
        raise DecodeError("the ABI has two functions with the same selector")
    return by_selector
