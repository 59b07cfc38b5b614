"""Which scripts in a PSBT are spent by keys below one root key.

The PSBT says where their keys come from, and programs write that with the fingerprint of another key or of
none. So a script counts as the root's only if it is made here once more, from the root and the path.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field

from mpc.xpub import HARDENED, ExtendedPublicKey
from wire.bitcoin import script
from wire.bitcoin.psbt import Path

# Each step costs a multiplication on the curve. Wallets have five.
_MAX_STEPS = 8
# The coin types of BIP 44.
_MAIN, _TEST = 0, 1


@dataclass(frozen=True)
class Kind:
    """Of scripts. purpose: BIP 43's, with which the usual paths of such keys begin."""

    purpose: int
    script: Callable[[bytes], bytes]


P2PKH, P2SH_P2WPKH = Kind(44, script.p2pkh), Kind(49, script.p2sh_p2wpkh)
P2WPKH, P2TR = Kind(84, script.p2wpkh), Kind(86, script.p2tr)
# By what a script begins with, and how long it is.
_KINDS: Mapping[tuple[bytes, int], Kind] = {
    (b"\x76\xa9", 25): P2PKH,
    (b"\xa9\x14", 23): P2SH_P2WPKH,
    (b"\x00\x14", 22): P2WPKH,
    (b"\x51\x20", 34): P2TR,
}


def kind_of(output: bytes) -> Kind | None:
    """Of a script that one key spends."""
    return _KINDS.get((output[:2], len(output)))


@dataclass(frozen=True)
class Key:
    """kind: of the script that it spends; path: from the root; public: 33 bytes."""

    kind: Kind
    path: Path
    public: bytes

    @property
    def is_test(self) -> bool:
        """Return whether the path is one of Bitcoin's test networks."""
        return self.path[:2] == (self.kind.purpose, _TEST)

    @property
    def is_usual(self) -> bool:
        """Return whether the key is in an account of the vault's descriptors (wire.address_list)."""
        return self.path[:-2] in ((self.kind.purpose, _MAIN, 0), (self.kind.purpose, _TEST, 0))

    @property
    def account(self) -> tuple[Kind, Path, int]:
        """Return a value that is equal for all keys of one account."""
        return self.kind, self.path[:-2], len(self.path)


@dataclass(frozen=True)
class Owner:
    """Of all keys below the root."""

    root: ExtendedPublicKey
    _derived: dict[Path, ExtendedPublicKey] = field(default_factory=dict, compare=False, repr=False)

    def key(self, output: bytes, said: Collection[Path]) -> Key | None:
        """That which spends the script, None for others' scripts. said: where the PSBT says that it is."""
        kind = kind_of(output)
        # Scripts of one key have one path.
        if kind is None or len(said) != 1:
            return None
        for path in _paths(kind, *said):
            public = self._derive(path).key
            if kind.script(public) == output:
                return Key(kind, path, public)
        return None

    def _derive(self, path: Path) -> ExtendedPublicKey:
        """Neighbouring keys have most of their path in common."""
        if not path:
            return self.root
        if path not in self._derived:
            self._derived[path] = self._derive(path[:-1]).child(path[-1])
        return self._derived[path]


def _paths(kind: Kind, path: Path) -> Iterator[Path]:
    """As it is said; and where it may begin at an account's key, in the first account of each network."""
    if len(path) <= _MAX_STEPS and all(step < HARDENED for step in path):
        yield path
        if len(path) == 2:
            yield from ((kind.purpose, coin, 0, *path) for coin in (_MAIN, _TEST))
