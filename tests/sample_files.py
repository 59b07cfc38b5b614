"""Real-world sample files, which are optional and are stored next to the checkout.

See `sample_file_params`.
"""

import shutil
from pathlib import Path

FOLDER = Path(__file__).resolve().parents[1].parent / "shared" / "inputs"


def sample_file_params(*names: str) -> list[list[Path]]:
    """Return the files as one pytest parameter set, or no parameter sets if any file is missing."""
    paths = [FOLDER / name for name in names]
    return [paths] if all(path.exists() for path in paths) else []


def private_copy(path: Path, folder: Path) -> Path:
    """Return a copy of the file that only its owner can read."""
    copy = folder / path.name
    shutil.copy(path, copy)
    copy.chmod(0o600)
    return copy
