"""The coordinator's Base64 equals the standard library's, which nodes use, and its decoder is strict."""

from base64 import b64encode

import pytest

from tss.errors import ItemRefused
from tss.proofs import from_base64, to_base64


@pytest.mark.parametrize("size", [0, 1, 2, 3, 766, 767, 768])
def test_encoding_and_decoding_match_the_standard_library(size):
    data = (bytes(range(256)) * 3)[:size]
    text = b64encode(data).decode()
    assert to_base64(data) == text
    assert from_base64(text) == data


@pytest.mark.parametrize(
    "text", ["QQ", "QQ=", "Q===", "=QUJ", "QU=D", "QQ==QQ==", "QQ==\n", "QU D", "-_-_", "éQQ=", "QUJ\ud800"]
)
def test_invalid_base64_is_refused(text):
    with pytest.raises(ItemRefused, match="not valid Base64"):
        from_base64(text)
