"""The demo's state file, quickstart.json, with the values that a user or script needs to use the demo."""

import json
import os
from pathlib import Path
from typing import Any


class DemoStateFile:
    """A JSON file that is loaded into `data`. It is written atomically, and only its owner can read it."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.data: dict[str, Any] = json.loads(path.read_text()) if path.exists() else {}

    def update(self, **values: Any) -> None:
        """Merge `values` into `data` and save the file."""
        self.data.update(values)
        draft = self.path.with_suffix(".tmp")
        descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "w") as file:
            json.dump(self.data, file, indent=2)
            file.write("\n")
            file.flush()
            os.fsync(file.fileno())
        draft.replace(self.path)
