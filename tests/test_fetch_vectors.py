"""Tests of `bin/fetch-vectors` against a mirror on loopback."""

import gzip
import json
import threading
from functools import partial
from hashlib import sha256
from http.server import HTTPServer, SimpleHTTPRequestHandler

import pytest

from bin import _vectors
from bin._vectors import FILES, VectorFile, read_archive, write_archive
from tests.shared_files import load, require

GOOD = VectorFile("vectors/good.csv", "owner/name", "c0", sha256(b"1,2").hexdigest(), ["good.csv"])


@pytest.fixture
def fetch(tmp_path, monkeypatch):
    """A function that serves sources, runs the command, and returns its exit code and the saved files."""
    served, saved = tmp_path / "served", tmp_path / "saved"
    monkeypatch.setattr(_vectors, "LOCAL_FOLDER", saved)
    monkeypatch.setenv("no_proxy", "127.0.0.1")

    def run(*files):
        monkeypatch.setattr(_vectors, "FILES", {file.name: file for file, _ in files})
        for file, source in files:
            for path in (served / each for each in file.url_paths() if source is not None):
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(source)
        code = _vectors.main(["--mirror", f"http://127.0.0.1:{server.server_port}"])
        return code, {str(path.relative_to(saved)): path.read_bytes() for path in saved.rglob("*.*")}

    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=served)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield run
        server.shutdown()


def rebuild_source(file):
    """Return a stand-in for a file's source: its cases in the source's layout, among unselected cases."""
    match file.convert:
        case "bip32":
            document, text = load(file.name), ""
            for vector in document["valid"]:
                text += "===Test vector {vector}===\n\nSeed (hex): {seed}\n".format_map(vector)
                for chain in vector["chains"]:
                    text += "* Chain {path}\n** ext pub: {xpub}\n** ext prv: {xprv}\n".format_map(chain)
            text += "===Test vector 5===\n\n"
            text += "".join(f"* {each['key']} (a reason)\n" for each in document["invalid"])
            return f"{text}\n==Acknowledgements==\n\n* A name\n".replace("'", "<sub>H</sub>").encode()
        case "psbt":
            layout = "* {says}\n** Bytes in Hex: <pre>7073</pre>\n** Base64 String: <pre>{base64}</pre>\n\n"
            cases = [{"says": "Case: Another", "base64": "cHNidP8A"}, *load(file.name)]
            return "".join(map(layout.format_map, cases)).encode()
        case "every-second":
            cases = [each for case in [*load(file.name), {}] for each in (case, {})]
            return gzip.compress(json.dumps(cases).encode(), 1)
        case "archive" | "json-files":
            files = read_archive(require("vectors/erc7730/registry.tar.gz").read_bytes()) | {"README.md": b""}
            return write_archive({f"top/{name}": content for name, content in files.items()})
    return require(file.name).read_bytes()


@pytest.mark.core
@pytest.mark.parametrize("name", FILES)
def test_a_fetched_file_has_the_content_that_the_tests_use(fetch, name):
    file = FILES[name]
    code, saved = fetch((file, rebuild_source(file)))
    assert code == 0
    assert file.content_hash(saved[name]) == file.content_hash(require(name).read_bytes()) == file.sha256


@pytest.mark.core
@pytest.mark.parametrize("source", [None, b"<html>", gzip.compress(b"[]")], ids=["missing", "text", "empty"])
def test_a_wrong_source_is_not_saved_and_the_other_files_are_still_fetched(fetch, capsys, source):
    assert fetch(*((file, source) for file in FILES.values()), (GOOD, b"1,2")) == (1, {GOOD.name: b"1,2"})
    assert capsys.readouterr().err.count("was not fetched") == len(FILES)


@pytest.mark.core
def test_only_a_missing_or_changed_file_is_downloaded(fetch):
    assert fetch((GOOD, b"1,2")) == fetch((GOOD, b"not read")) == (0, {GOOD.name: b"1,2"})
    (_vectors.LOCAL_FOLDER / GOOD.name).write_text("changed")
    assert fetch((GOOD, b"wrong")) == (1, {})
