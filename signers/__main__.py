"""Entry point for `python -m signers`, the command line of the signer node."""

import sys
from pathlib import Path

# An installed command must run its own modules, whatever else has their names.
if (_tree := Path(__file__).resolve().with_name("tree")).is_dir():
    sys.path.insert(0, str(_tree))

import product
from signers.cli import main

if __name__ == "__main__":
    main(prog_name=product.command("signer"))
