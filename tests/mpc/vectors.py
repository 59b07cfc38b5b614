"""A loader for optional files of published test vectors. The vectors that are written into the tests always
run.
"""

import json
from pathlib import Path
from typing import Any

FOLDER = Path(__file__).resolve().parents[2].parent / "shared" / "vectors"


def load(name: str) -> list[Any]:
    """Return a list with the parsed JSON file, or an empty list if the file is missing."""
    path = FOLDER / name
    return [json.loads(path.read_text())] if path.exists() else []
