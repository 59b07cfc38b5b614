"""A real bitcoind in regtest mode, which listens only on loopback and has no peers."""

import json
import os
import shlex
import shutil
import socket
from decimal import Decimal
from pathlib import Path

from bin import _debian
from bin._bootstrap import CACHE, file_lock
from tests.services import ServiceError

# Debian does not package Bitcoin Core. Bitcoin Knots derives from it.
VERSION = "29.4.knots20260508.3-1"
PROGRAMS = ("bitcoind", "bitcoin-cli")
_OWN_PROGRAMS = "QUORATE_BITCOIN_PROGRAMS"
# `corepolicy` makes Knots relay what Core relays.
SETTINGS = """\
regtest=1
[regtest]
networkactive=0
connect=0
listen=0
listenonion=0
discover=0
dns=0
dnsseed=0
fixedseeds=0
natpmp=0
upnp=0
rpcbind=127.0.0.1
rpcallowip=127.0.0.1
rpcport={port}
corepolicy=1
fallbackfee=0.0001
"""


def provide_commands():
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
                raise ServiceError(
                    f"Debian's bitcoin-knots {VERSION} is not available. Change VERSION in {__file__}, "
                    f"or set {_OWN_PROGRAMS} to a folder with bitcoind and bitcoin-cli."
                ) from error
            partial.replace(folder)
    # LD_LIBRARY_PATH would also reach the external signer, which needs this machine's C library.
    (loader,) = folder.glob("usr/lib/*/ld-linux*")
    start = [str(loader), "--library-path", str(loader.parent)]
    return {name: [*start, str(folder / "usr/bin" / name)] for name in PROGRAMS}


class Bitcoind:
    """A bitcoind with its data in `home`. Its wallet `outside` mines, funds the vault and gets payments."""

    def __init__(self, shell, home):
        self._shell = shell
        data = home / "bitcoin"
        data.mkdir()
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            (data / "bitcoin.conf").write_text(SETTINGS.format(port=probe.getsockname()[1]))
        for name, command in provide_commands().items():
            program = home / "bin" / name
            program.write_text(f'#!/bin/sh\nexec {shlex.join([*command, f"-datadir={data}"])} "$@"\n')
            program.chmod(0o700)

    def call(self, method, *arguments, wallet="treasury", **named):
        """Run bitcoin-cli and return its result, with amounts as decimals."""
        words = [*map(_encode, arguments), *(f"{name}={_encode(value)}" for name, value in named.items())]
        options = ["-rpcwait", f"-rpcwallet={wallet}", *(["-named"] if named else [])]
        output = self._shell(shlex.join(["bitcoin-cli", *options, method, *words])).strip()
        is_text = not output.startswith(("{", "[")) and "." not in output
        return output if is_text else json.loads(output, parse_float=Decimal)

    def outside_address(self, type="bech32"):
        return self.call("getnewaddress", "", type, wallet="outside")

    def mine(self, blocks=1):
        self.call("generatetoaddress", blocks, self.outside_address())

    def fund(self, *addresses):
        """Pay one bitcoin to each address."""
        self.call("sendmany", "", dict.fromkeys(addresses, 1), wallet="outside")
        self.mine()

    def received(self, address):
        """Mine a block, and return the confirmed amount that an outside address has received."""
        self.mine()
        return self.call("getreceivedbyaddress", address, wallet="outside")


def _encode(value):
    return value if isinstance(value, str) else json.dumps(value)
