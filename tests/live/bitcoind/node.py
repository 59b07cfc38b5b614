"""A real bitcoind in regtest mode, which listens only on loopback and has no peers."""

import json
import shlex
import socket
from decimal import Decimal

from bin._bitcoind import provide_commands
from quickstart.bitcoin_node import SETTINGS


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
