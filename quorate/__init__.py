"""The top-level package of an installation. Importing it makes the project's other folders importable.

In the `quorate` distribution it holds the command, the setup, and the Django apps above `tss`. The
`quorate-signer` distribution uses this file as its own `__init__.py`.
"""

import sys
from pathlib import Path

# An installed package has the folders in `tree` (see pyproject.toml). In a checkout they are already on the
# path. They come last, so that a program's own modules keep their names. Our commands put them first.
if (_tree := Path(__file__).resolve().with_name("tree")).is_dir():
    sys.path.append(str(_tree))
