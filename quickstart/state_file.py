"""The demo's state file, quickstart.json, with the values that a user or script needs to use the demo."""

import json
from pathlib import Path
from typing import Any

from quickstart.private_files import write_atomically


class DemoStateFile:
    """A JSON file that is loaded into `data`. It is written atomically, and only its owner can read it."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.data: dict[str, Any] = json.loads(path.read_text()) if path.exists() else {}

    def update(self, **values: Any) -> None:
        """Merge `values` into `data` and save the file."""
        self.data.update(values)
        write_atomically(self.path, json.dumps(self.data, indent=2) + "\n")
