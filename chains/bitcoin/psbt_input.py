"""Tolerant parser for PSBTs as users supply them: binary, Base64 or hex, pasted or saved to a file."""

import re
from base64 import b64decode

from chains.bitcoin.psbt import MAGIC, Psbt
from chains.decoders.effects import Unreadable

# This matches white space, quotes, byte order marks, and the zero bytes of PowerShell's UTF-16 output.
_AROUND = re.compile(rb"[^0-9A-Za-z+/=]")
_IN_BASE64 = b"cHNidP"


def read_saved(data: bytes, max_bytes: int) -> bytes:
    """Parse a binary, Base64 or hex PSBT, and return it in binary, reduced by `Psbt.lean`.

    Raises `Unreadable` if the PSBT is invalid or the result is longer than `max_bytes`.
    """
    psbt = _bytes(data)
    if not psbt.startswith(MAGIC):
        raise Unreadable("no PSBT, which is binary, Base64 or hex")
    minimized = Psbt.parse(psbt).lean().encode()
    if len(minimized) > max_bytes:
        raise Unreadable(
            f"a PSBT of {len(minimized)} bytes without witnesses, at most {max_bytes} can be signed:"
            " spend fewer coins at once"
        )
    return minimized


def _bytes(data: bytes) -> bytes:
    """Decode Base64 or hex, and return binary PSBTs unchanged. Return b"" for anything else."""
    if data.startswith(MAGIC):
        return data
    text = _AROUND.sub(b"", data)
    try:
        if text.startswith(_IN_BASE64):
            # Selecting the text with a double click omits the padding at its end.
            text = text.rstrip(b"=")
            return b64decode(text + b"=" * (-len(text) % 4), validate=True)
        return bytes.fromhex(text.decode().removeprefix("0x"))
    except ValueError:
        return b""
