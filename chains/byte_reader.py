"""A sequential reader for binary formats."""

from chains.decoders.effects import Unreadable


class Cursor:
    """A reader that consumes bytes from the front, and raises `Unreadable` if too few remain."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._at = 0

    def take(self, size: int) -> bytes:
        taken = self._data[self._at : self._at + size]
        if len(taken) < size:
            raise Unreadable("something that is cut off")
        self._at += size
        return taken

    @property
    def left(self) -> int:
        """Return the number of unread bytes."""
        return len(self._data) - self._at

    def rest(self) -> bytes:
        return self.take(self.left)
