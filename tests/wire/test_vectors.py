"""Tests of docs/vectors.json against the product and against the stand-alone verifier, which shares no code
with it.
"""

import json
from base64 import b64encode
from pathlib import Path

import pytest

from tests.wire.vectors import FILE, make, publish
from verifier import quorate_verify as verifier

# The session that is published belongs to a key that can sign ECDSA.
pytestmark = pytest.mark.paired

PUBLISHED = json.loads(FILE.read_text())


@pytest.fixture(scope="module")
def generated_vectors():
    return make()


@pytest.mark.core
@pytest.mark.parametrize("name", PUBLISHED)
def test_generated_vectors_equal_the_published_ones(generated_vectors, name: str) -> None:
    """Another value is another protocol: nodes and backups of before would not know it."""
    assert generated_vectors[name] == PUBLISHED[name]


def test_generated_and_published_vectors_have_the_same_names(generated_vectors) -> None:
    assert set(generated_vectors) == set(PUBLISHED)


def test_a_published_value_is_never_written_over(tmp_path: Path) -> None:
    file = tmp_path / "vectors.json"
    publish({"a": 1}, file)
    publish({"a": 1, "b": 2}, file)
    with pytest.raises(ValueError, match="a"):
        publish({"a": 3, "b": 2}, file)
    assert json.loads(file.read_text()) == {"a": 1, "b": 2}


def test_the_verifier_computes_the_published_hashes() -> None:
    documents = PUBLISHED["documents"]
    for name in ("manifest", "policy"):
        text, expected = documents[name]["text"], documents[name]["hash"]
        assert verifier.tagged_hash(f"quorate/{name}/v1", text.encode()).hex() == expected
    for intent in documents["intents"].values():
        text, digest = intent["text"], intent["digest"]
        _, computed = verifier.check_intent({"canonical": text, "intent": json.loads(text), "digest": digest})
        assert computed.hex() == digest
    keygen = PUBLISHED["keygen"]
    certificate = verifier.parse_certificate(b64encode(bytes.fromhex(keygen["certificate"])).decode(), "it")
    certificate.verify()
    assert certificate.hash.hex() == keygen["certificate_hash"]
