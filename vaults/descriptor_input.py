"""The descriptors of contracts as API clients send them, converted to attachments of the vault policy."""

import json
from collections.abc import Mapping
from typing import Any

from chains.decoders.effects import DecodeError
from chains.erc7730.descriptor import resolve_files
from wire.codec.fields import WireError
from wire.policy.contract_descriptors import ContractDescriptors

# A contract has at most this many files, including those that others include.
MAX_FILES = 64


def import_files(files: Mapping[str, str], path: str) -> ContractDescriptors:
    """Return the attachment for the texts of descriptor files by name. Raises WireError for `path`."""
    if not 0 < len(files) <= MAX_FILES:
        raise WireError(path, f"must have 1 to {MAX_FILES} files")
    try:
        return ContractDescriptors.from_documents(resolve_files(files), path)
    except DecodeError as error:
        raise WireError(path, f"cannot be used: {error}") from None


def extract_descriptors(contracts: Any, path: str) -> tuple[Any, list[ContractDescriptors]]:
    """Return the list `contracts` with a hash in place of each descriptor, and the attachments.

    An entry has `descriptor` with a hash, a descriptor or an ABI, or has `files`. Anything of another shape
    is left for the policy's strict parser to refuse. Raises WireError.
    """
    if not isinstance(contracts, list):
        return contracts, []
    entries, attachments = [], []
    for position, entry in enumerate(contracts):
        if isinstance(entry, Mapping):
            entry = {name: value for name, value in entry.items() if value is not None}
            if attachment := _take_descriptors(entry, f"{path}[{position}]"):
                entry["descriptor"] = attachment.hash.hex()
                attachments.append(attachment)
        entries.append(entry)
    return entries, attachments


def _take_descriptors(entry: dict[str, Any], path: str) -> ContractDescriptors | None:
    if "files" not in entry:
        if not isinstance(entry.get("descriptor"), dict | list):
            return None
        return import_files({"descriptor": _as_text(entry["descriptor"])}, f"{path}.descriptor")
    files = entry.pop("files")
    if "descriptor" in entry:
        raise WireError(f"{path}.files", "cannot be used together with descriptor; send only one of them")
    if not isinstance(files, dict):
        raise WireError(f"{path}.files", "must be an object with the content of each file under its name")
    return import_files({name: _as_text(content) for name, content in files.items()}, f"{path}.files")


def _as_text(content: Any) -> str:
    return content if isinstance(content, str) else json.dumps(content, separators=(",", ":"))
