"""Detection of the scripts in a PSBT that belong to keys below one root key.

A PSBT states the origin of its keys, but wallets often write the fingerprint of another key, or none. A
script therefore counts as the root's only if deriving it again from the root and the path gives the same
script.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field

from chains.bitcoin import script
from chains.bitcoin.psbt import KeyPath
from mpc.xpub import HARDENED, ExtendedPublicKey

# Each derivation step costs a curve multiplication. Wallets use five steps.
_MAX_STEPS = 8
# The coin types of BIP 44.
_MAIN, _TEST = 0, 1


@dataclass(frozen=True)
class ScriptType:
    """A type of single-key output script.

    `purpose` is the BIP 43 purpose with which the standard paths of this type begin. `script` builds the
    output script from a public key.
    """

    purpose: int
    script: Callable[[bytes], bytes]


P2PKH, P2SH_P2WPKH = ScriptType(44, script.p2pkh), ScriptType(49, script.p2sh_p2wpkh)
P2WPKH, P2TR = ScriptType(84, script.p2wpkh), ScriptType(86, script.p2tr)
# The script types, by the first two bytes and the length of the script.
_SCRIPT_TYPES: Mapping[tuple[bytes, int], ScriptType] = {
    (b"\x76\xa9", 25): P2PKH,
    (b"\xa9\x14", 23): P2SH_P2WPKH,
    (b"\x00\x14", 22): P2WPKH,
    (b"\x51\x20", 34): P2TR,
}


def detect_script_type(output: bytes) -> ScriptType | None:
    """Return the type of a single-key output script, or None for any other script."""
    return _SCRIPT_TYPES.get((output[:2], len(output)))


@dataclass(frozen=True)
class ScriptKey:
    """A key below the root key.

    `kind` is the type of script that the key spends, `path` is its derivation path from the root, and
    `public` is the compressed public key of 33 bytes.
    """

    kind: ScriptType
    path: KeyPath
    public: bytes

    @property
    def is_test(self) -> bool:
        """Return whether the path has the coin type of Bitcoin's test networks."""
        return self.path[:2] == (self.kind.purpose, _TEST)

    @property
    def is_standard_account(self) -> bool:
        """Return whether the key is in an account of the vault's descriptors (`wire.address_list`)."""
        return self.path[:-2] in ((self.kind.purpose, _MAIN, 0), (self.kind.purpose, _TEST, 0))

    @property
    def account(self) -> tuple[ScriptType, KeyPath, int]:
        """Return a value that is equal for all keys of one account."""
        return self.kind, self.path[:-2], len(self.path)


@dataclass(frozen=True)
class KeyFinder:
    """Finder for the keys below one root key that spend given output scripts."""

    root: ExtendedPublicKey
    _derived: dict[KeyPath, ExtendedPublicKey] = field(default_factory=dict, compare=False, repr=False)

    def find_key(self, output: bytes, claimed_paths: Collection[KeyPath]) -> ScriptKey | None:
        """Return the key that spends the script `output`, or None if the script is foreign.

        `claimed_paths` are the derivation paths that the PSBT states for the script.
        """
        kind = detect_script_type(output)
        # A single-key script has exactly one path.
        if kind is None or len(claimed_paths) != 1:
            return None
        for path in _candidate_paths(kind, *claimed_paths):
            public = self.derive(path).key
            if kind.script(public) == output:
                return ScriptKey(kind, path, public)
        return None

    def derive(self, path: KeyPath) -> ExtendedPublicKey:
        """Derive the key at `path`, with a cache because neighbouring keys share most of their path."""
        if not path:
            return self.root
        if path not in self._derived:
            self._derived[path] = self.derive(path[:-1]).child(path[-1])
        return self._derived[path]


def _candidate_paths(kind: ScriptType, path: KeyPath) -> Iterator[KeyPath]:
    """Yield the full paths that a path in a PSBT may stand for.

    The first candidate is the path itself. A path of two steps may be relative to an account key, so it is
    also tried in the first account of each network.
    """
    if len(path) <= _MAX_STEPS and all(step < HARDENED for step in path):
        yield path
        if len(path) == 2:
            yield from ((kind.purpose, coin, 0, *path) for coin in (_MAIN, _TEST))


def has_test_coin_type(path: tuple[int, ...]) -> bool:
    """Return whether any wallet's path, hardened or not, has the coin type of the test networks (BIP 44)."""
    return len(path) > 1 and path[1] % 2**31 == _TEST
