"""Bit matrices in numpy, handled with integer and bit operations only.

Each byte packs eight bits, the first one in the highest position.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import numpy as np

    type Bits = np.typing.NDArray[np.uint8]
else:

    class _LazyNumpy:
        """A proxy that imports numpy on first use. Many processes never need it, and it slows start-up."""

        def __getattr__(self, name: str) -> Any:
            import numpy

            vars(self).update(vars(numpy))
            # glibc returns free blocks of 128 KiB or more to the system, and getting new pages costs more
            # than the arithmetic in them: a tenth of a signature's time. After one larger block has been
            # freed, glibc retains the smaller ones (mallopt(3)).
            numpy.empty(1 << 20, numpy.uint8)
            return getattr(numpy, name)

    np, Bits = _LazyNumpy(), Any

_TRANSPOSE_SWAPS = ((7, 0x00AA00AA00AA00AA), (14, 0x0000CCCC0000CCCC), (28, 0x00000000F0F0F0F0))

__all__ = ["Bits", "from_rows", "np", "to_rows", "transpose", "unpack", "xor"]


def from_rows(rows: Sequence[bytes], size: int) -> Bits:
    """Build a matrix with rows of `size` bytes. A row may be split over several entries of `rows`."""
    return np.frombuffer(b"".join(rows), np.uint8).reshape(-1, size)


def to_rows(matrix: Bits) -> list[bytes]:
    """Return each row of the matrix as bytes."""
    # When each row is viewed as one raw item, a single call converts all rows to Python bytes.
    rows: list[bytes] = matrix.view(f"V{matrix.shape[1]}").reshape(-1).tolist()
    return rows


def transpose(matrix: Bits) -> Bits:
    """Transpose a bit matrix. Both of its dimensions, in bits, must be multiples of 8."""
    high, wide = matrix.shape[0] // 8, matrix.shape[1]
    # Each block of 8 by 8 bits is one integer, which three swaps transpose (Warren, Hacker's Delight, 7-3).
    blocks = matrix.reshape(high, 8, wide).transpose(2, 0, 1).copy().view(">u8").astype(np.uint64)
    for shift, mask in _TRANSPOSE_SWAPS:
        moved = (blocks ^ (blocks >> shift)) & mask
        blocks ^= moved ^ (moved << shift)
    rows = blocks.astype(">u8").view(np.uint8).transpose(0, 2, 1)
    return rows.reshape(8 * wide, high)


def unpack(data: bytes) -> Bits:
    """Return an array with one element, 0 or 1, for each bit of `data`."""
    return np.unpackbits(np.frombuffer(data, np.uint8))


def xor(left: bytes, right: bytes) -> bytes:
    """Return the exclusive or of two strings of equal length, without making Python integers of them."""
    return (np.frombuffer(left, np.uint8) ^ np.frombuffer(right, np.uint8)).tobytes()
