"""Entry point for `python -m signers`, the command line of the signer node."""

import product
from signers.cli import main

if __name__ == "__main__":
    main(prog_name=product.command("signer"))
