"""The checks of `self-test`, which tries on the holder's own computer what the node needs from it.

Each check gets an empty private folder, and returns what it found or raises. None reads an existing node.
"""

import secrets
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils
from nacl.signing import SigningKey

from mpc import schemes
from mpc.curves import CURVE_NAMES
from mpc.dealing import Dealing
from mpc.session import KEYGEN, Participant, SessionContext, Sign, pair_setup_for
from mpc.signing import SIGN_ECDSA, Signature, SigningContext, SigningItem
from signers.errors import NodeError
from signers.input_files import read_private_file
from signers.outbound_http import open_pool
from signers.platforms import desktop, files
from signers.platforms.program import hold_lock
from signers.store.engine.encryption import write_new_private_file
from signers.store.engine.opening import open_database
from signers.threads import start_thread

_CONNECTION_S = 30
_PEER = {1: 2, 2: 1}


def _require(condition: bool, problem: str) -> None:
    if not condition:
        raise NodeError("self_test_failed", problem)


def _check_locks(folder: Path) -> str:
    with hold_lock(folder / "lock") as first, hold_lock(folder / "lock") as second:
        _require(first, "a file cannot be locked: use a folder on a local disk")
        _require(not second, "a file can be locked twice: use a folder on a local disk")
    with hold_lock(folder / "lock") as again:
        _require(again, "a lock is not released: use a folder on a local disk")
    return "a second node cannot take the lock of the first"


def _check_permissions(folder: Path) -> str:
    write_new_private_file(folder / "secret", b"")
    with closing(open_database(folder)) as database:
        database.execute("CREATE TABLE test (value BLOB)")
        for path in folder.iterdir():
            _require(files.is_private(path), f"other users can access the new file {path.name}")
    return "other users cannot access new files and folders"


def _check_durability(folder: Path) -> str:
    value = secrets.token_bytes(32) + b"\n\r\n\x1a"  # A file in Windows' text mode changes these bytes.
    write_new_private_file(folder / "file", value)
    _require(read_private_file(folder / "file") == value, "a file differs from what was written")
    with closing(open_database(folder)) as database:
        for name, wanted in (("journal_mode", "wal"), ("synchronous", 2), ("fullfsync", 1)):
            _require(database.rows(f"PRAGMA {name}") == [(wanted,)], f"SQLite ignores the setting {name}")
        database.execute("CREATE TABLE test AS SELECT ? AS value", (value,))
    with closing(open_database(folder)) as database:
        _require(database.rows("SELECT value FROM test") == [(value,)], "the database lost a commit")
    return "a file and a commit were flushed to the disk and read back"


def _check_key_store(folder: Path) -> str:
    if (store := desktop.KEY_STORE) is None:
        return "not used on this platform, where the key is in a private file"
    secret = secrets.token_bytes(32)
    reference = store.save(secret)
    try:
        _require(store.load(reference) == secret, f"{store.name} returned another key")
    finally:
        store.delete(reference)
    return f"{store.name} kept a key and returned it"


def _check_signature(folder: Path) -> str:
    digest = secrets.token_bytes(32)
    signed = _sign_with_new_key(digest)
    r, s = int.from_bytes(signed.signature[:32]), int.from_bytes(signed.signature[32:])
    key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), signed.public_key)
    key.verify(utils.encode_dss_signature(r, s), digest, ec.ECDSA(utils.Prehashed(hashes.SHA256())))
    return "OpenSSL accepts an ECDSA signature of a temporary 2-of-2 key"


def _sign_with_new_key(digest: bytes) -> Signature:
    """Run a KeyGen and an ECDSA signature between two parties in memory."""
    keys = {index: SigningKey.generate() for index in _PEER}
    parties = tuple(Participant(index, f"test{index}", bytes(key.verify_key)) for index, key in keys.items())

    def signer(index: int) -> Sign:
        return lambda message: keys[index].sign(message).signature

    keygen = SessionContext(
        domain="local",
        protocol=KEYGEN,
        digest=digest,
        attempt=1,
        role="main",
        epoch=1,
        manifest_hash=digest,
        previous_certificate_hash=b"",
        threshold=2,
        participants=parties,
        curves=CURVE_NAMES,
        pair_setup=pair_setup_for(CURVE_NAMES, 2),
    )
    dealings, dealt, shares, pairs = {}, {}, {}, {}
    for index in _PEER:
        dealings[index], dealt[index] = Dealing.start(keygen, index, signer(index))
    while dealt[1].outgoing:
        dealt = {i: dealings[i].receive({peer: dealt[peer].outgoing[0].body}) for i, peer in _PEER.items()}
        shares.update({index: step.pending for index, step in dealt.items() if step.pending})
        pairs.update({index: step.pairs.finish() for index, step in dealt.items() if step.pairs})
    certificate_hash = shares[1].statement.certificate_hash()
    signing = SigningContext(
        "local", SIGN_ECDSA, digest, 1, certificate_hash, parties, (SigningItem(digest),)
    )
    machines, steps = {}, {}
    for i in _PEER:
        machines[i], steps[i] = schemes.start(signing, i, shares[i], signer(i), pairs=pairs[i])
    while not steps[1].signatures:
        steps = {i: machines[i].receive({peer: steps[peer].outgoing[0].body}) for i, peer in _PEER.items()}
    return steps[1].signatures[0]


def check_connection(url: str, folder: Path) -> str:
    with open_pool(url) as pool:
        response = start_thread(lambda: pool.request("HEAD", url, timeout=20, redirect=False))
        status = response.result(_CONNECTION_S).status
    return f"{url} responded with HTTP status {status}"


CHECKS: dict[str, Callable[[Path], str]] = {
    "locks": _check_locks,
    "permissions": _check_permissions,
    "durability": _check_durability,
    "key store": _check_key_store,
    "signature": _check_signature,
}
