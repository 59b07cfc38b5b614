"""Tolerant parser for PSBTs as users supply them: binary, Base64 or hex, pasted or saved to a file."""

from base64 import b64decode, b64encode

from chains.bitcoin.psbt import MAGIC, Psbt
from chains.decoders.effects import DecodeError

_BASE64_MAGIC = "cHNidP"
_NOT_UTF8 = "the data is not a PSBT in binary, and not UTF-8 text: save Base64 or hex as UTF-8"


def parse_psbt_input(data: bytes, max_bytes: int) -> bytes:
    """Parse a binary, Base64 or hex PSBT, and return it in binary, reduced by `Psbt.minimized`.

    Raises `DecodeError` if the PSBT is invalid or the result is longer than `max_bytes`.
    """
    psbt = data if data.startswith(MAGIC) else _decode_text(psbt_as_text(data))
    if not psbt.startswith(MAGIC):
        raise DecodeError("the data is not a PSBT in binary, Base64 or hex")
    minimized = Psbt.parse(psbt).minimized().encode()
    if len(minimized) > max_bytes:
        raise DecodeError(
            f"the PSBT has {len(minimized)} bytes without witnesses, but at most {max_bytes} can be signed:"
            " spend fewer coins in one transaction"
        )
    return minimized


def psbt_as_text(data: bytes) -> str:
    """Return a PSBT file of any format as text, without white space and quotes. Raises `DecodeError`."""
    if data.startswith(MAGIC):
        return b64encode(data).decode()
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise DecodeError(_NOT_UTF8) from None
    # UTF-16 without a byte order mark is valid UTF-8, with a zero byte beside each letter.
    if "\0" in text:
        raise DecodeError(_NOT_UTF8)
    return "".join(text.split()).strip("\"'\u2018\u2019\u201c\u201d")


def _decode_text(text: str) -> bytes:
    """Decode Base64 or hex. Return b"" for anything else."""
    try:
        if text.startswith(_BASE64_MAGIC):
            # Selecting the text with a double click omits the padding at its end.
            text = text.rstrip("=")
            return b64decode(text + "=" * (-len(text) % 4), validate=True)
        return bytes.fromhex(text.removeprefix("0x"))
    except ValueError:
        return b""
