"""The command `bin/fetch-vectors`, which downloads and converts the test vectors in tests/vectors.toml."""

import argparse
import gzip
import hashlib
import json
import re
import sys
import tarfile
import tomllib
import urllib.request
import zlib
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from http.client import HTTPException
from io import BytesIO
from pathlib import Path
from typing import Any

_ROOT = Path(__file__).resolve().parent.parent
# Tests read their files from here, unless the maintainers' folder exists (tests/shared_files.py).
LOCAL_FOLDER = _ROOT / ".cache" / "shared"
_BAD_SOURCE = (OSError, HTTPException, ValueError, EOFError, zlib.error, tarfile.TarError)


@dataclass(frozen=True)
class VectorFile:
    """An entry of tests/vectors.toml, which explains the fields."""

    name: str
    repository: str
    commit: str
    sha256: str
    paths: list[str] = field(default_factory=list)
    convert: str = ""
    select: Any = None

    def url_paths(self) -> list[str]:
        """Return where the sources are on GitHub or on a mirror."""
        files = [f"{self.repository}/raw/{self.commit}/{path}" for path in self.paths]
        return files or [f"{self.repository}/archive/{self.commit}.tar.gz"]

    def content_hash(self, data: bytes) -> str:
        """Return the SHA-256 of a file. For a converted file, ignore compression, layout and captions."""
        if self.convert == "archive":
            data = _encode({name: content.hex() for name, content in read_archive(data).items()})
        elif self.convert:
            content = json.loads(gzip.decompress(data) if self.name.endswith(".gz") else data)
            if self.convert == "psbt":
                content = [(case["kind"], case["base64"]) for case in content]
            elif self.convert == "bip32":
                content = content["valid"], [case["key"] for case in content["invalid"]]
            data = _encode(content)
        return hashlib.sha256(data).hexdigest()


def _read_table() -> dict[str, VectorFile]:
    table = tomllib.loads((_ROOT / "tests" / "vectors.toml").read_text("utf-8"))
    commits = table.pop("commits")
    return {
        name: VectorFile(name, commit=commits[each["repository"]], **each) for name, each in table.items()
    }


FILES = _read_table()


def main(arguments: list[str]) -> int:
    """Fetch each file that is missing or outdated. Return 1 if any file could not be fetched."""
    parser = argparse.ArgumentParser("bin/fetch-vectors", description="Download the published test vectors.")
    parser.add_argument("--mirror", default="https://github.com", help="a server with GitHub's URL paths")
    mirror = parser.parse_args(arguments).mirror.rstrip("/")

    @cache
    def download(path: str) -> bytes:
        with urllib.request.urlopen(f"{mirror}/{path}", timeout=60) as response:  # noqa: S310
            return bytes(response.read())

    failed = 0
    for file in FILES.values():
        try:
            _fetch(file, download)
        except _BAD_SOURCE as error:
            print(f"{file.name} was not fetched from {mirror}/{file.repository}: {error}", file=sys.stderr)
            failed += 1
    print(f"{len(FILES) - failed} of {len(FILES)} files are in {LOCAL_FOLDER}.")
    return 1 if failed else 0


def _fetch(file: VectorFile, download: Callable[[str], bytes]) -> None:
    target = LOCAL_FOLDER / file.name
    with suppress(*_BAD_SOURCE):
        if file.content_hash(target.read_bytes()) == file.sha256:
            return
    target.unlink(missing_ok=True)
    data = b"\n".join(map(download, file.url_paths()))
    if file.convert:
        data = _CONVERTERS[file.convert](data, file.select)
    if (actual := file.content_hash(data)) != file.sha256:
        raise ValueError(f"its SHA-256 is {actual}, but tests/vectors.toml expects {file.sha256}")
    target.parent.mkdir(parents=True, exist_ok=True)
    partial = target.with_suffix(".new")
    partial.write_bytes(data)
    partial.replace(target)


def short_hash(text: str) -> str:
    """Return the id by which `select` names a PSBT or a path."""
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def _pick(candidates: Iterable[str], ids: str) -> list[str]:
    by_id = {short_hash(each): each for each in candidates}
    if missing := [each for each in ids.split() if each not in by_id]:
        raise ValueError(f"the source lacks {len(missing)} of the selected items, such as {missing[0]}")
    return [by_id[each] for each in ids.split()]


def _convert_bip32(source: bytes, _: None) -> bytes:
    valid: list[dict[str, Any]] = []
    invalid: list[dict[str, str]] = []
    text = source.decode().replace("<sub>H</sub>", "'")
    for number, section in re.findall(r"^===Test vector (\d+)===(.*?)(?=^==|\Z)", text, re.M | re.S):
        if seed := re.search(r"Seed \(hex\): (\w+)", section):
            chain = r"Chain (?P<path>\S+)\W+ext pub: (?P<xpub>\w+)\W+ext prv: (?P<xprv>\w+)"
            chains = [each.groupdict() for each in re.finditer(chain, section)]
            valid.append({"vector": int(number), "seed": seed[1], "chains": chains})
        else:
            invalid += [{"key": key} for key in re.findall(r"^\* (\w+)", section, re.M)]
    return _encode({"valid": valid, "invalid": invalid})


def _convert_psbts(source: bytes, groups: list[dict[str, str]]) -> bytes:
    captions: dict[str, str] = {}
    caption = ""
    for line in source.decode().splitlines():
        # A PSBT's magic bytes begin with these characters in base64.
        if psbt := re.search(r"cHNidP[A-Za-z0-9+/=]+", line):
            captions.setdefault(psbt[0], caption)
        elif line.strip() and "Bytes in Hex" not in line:
            caption = line.strip("*: ")
    cases = [
        {"kind": group["kind"], "says": captions[each], "base64": each}
        for group in groups
        for each in _pick(captions, group["ids"])
    ]
    return _encode(cases)


def _convert_every_second(source: bytes, count: int) -> bytes:
    return gzip.compress(json.dumps(json.loads(gzip.decompress(source))[::2][:count]).encode())


def _select_files(source: bytes, ids: str) -> dict[str, bytes]:
    # GitHub puts the repository into one top-level folder.
    files = {name.partition("/")[2]: content for name, content in read_archive(source).items()}
    return {name: files[name] for name in _pick(files, ids)}


def _convert_json_files(source: bytes, ids: str) -> bytes:
    files = _select_files(source, ids)
    return json.dumps({name: json.loads(content) for name, content in files.items()}).encode()


def read_archive(data: bytes) -> dict[str, bytes]:
    """Return the regular files of a tar archive by path, without writing anything to disk."""
    with tarfile.open(fileobj=BytesIO(data)) as archive:
        opened = ((member.name, archive.extractfile(member)) for member in archive if member.isfile())
        return {name: file.read() for name, file in opened if file is not None}


def write_archive(files: dict[str, bytes]) -> bytes:
    """Return a gzipped tar archive of these files."""
    output = BytesIO()
    with tarfile.open(fileobj=output, mode="w:gz") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, BytesIO(content))
    return output.getvalue()


def _encode(content: object) -> bytes:
    return json.dumps(content, sort_keys=True).encode()


_CONVERTERS: dict[str, Callable[[bytes, Any], bytes]] = {
    "bip32": _convert_bip32,
    "psbt": _convert_psbts,
    "every-second": _convert_every_second,
    "json-files": _convert_json_files,
    "archive": lambda source, ids: write_archive(_select_files(source, ids)),
}

if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
