"""The command line of the signer node (`quorate-signer`)."""

from signers.cli.commands import main

__all__ = ["main"]
