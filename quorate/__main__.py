"""Entry point for `python -m quorate`, which is the same as the `quorate` command."""

import sys
from pathlib import Path

# An installed command must run its own modules, whatever else has their names.
if (_tree := Path(__file__).resolve().with_name("tree")).is_dir():
    sys.path.insert(0, str(_tree))

from quorate.cli import main

if __name__ == "__main__":
    main(prog_name="quorate")
