"""Debian's Bitcoin Knots, unpacked into the cache for the demo and the tests."""

import json
import os
import shutil
from pathlib import Path

from bin import _debian
from bin._bootstrap import CACHE, file_lock

# Debian does not package Bitcoin Core. Bitcoin Knots derives from it.
VERSION = "29.4.knots20260508.3-1"
PROGRAMS = ("bitcoind", "bitcoin-cli")
_OWN_PROGRAMS = "QUORATE_BITCOIN_PROGRAMS"


def provide_commands() -> dict[str, list[str]]:
    """Return the command line of each program, after unpacking Debian's package if it is not in the cache."""
    if own := os.environ.get(_OWN_PROGRAMS):
        return {name: [str(Path(own, name).absolute())] for name in PROGRAMS}
    folder = CACHE / f"bitcoin-knots-{VERSION}"
    with file_lock("bitcoind.lock"):
        if not folder.exists():
            partial = CACHE / "bitcoin-knots.new"
            shutil.rmtree(partial, ignore_errors=True)
            try:
                _debian.unpack([f"bitcoin-knots={VERSION}"], partial, suite="unstable")
            except (_debian.DebianError, FileNotFoundError) as error:
                raise _debian.DebianError(
                    f"Debian's bitcoin-knots {VERSION} is not available. Change VERSION in {__file__}, "
                    f"or set {_OWN_PROGRAMS} to a folder with bitcoind and bitcoin-cli."
                ) from error
            partial.replace(folder)
    # LD_LIBRARY_PATH would also reach the external signer, which needs this machine's C library.
    (loader,) = folder.glob("usr/lib/*/ld-linux*")
    start = [str(loader), "--library-path", str(loader.parent)]
    return {name: [*start, str(folder / "usr/bin" / name)] for name in PROGRAMS}


if __name__ == "__main__":
    try:
        print(json.dumps(provide_commands()))
    except _debian.DebianError as failure:
        raise SystemExit(str(failure)) from None
