"""The generator of the committed OpenAPI document.

`python -m tests.interface.openapi_document --update` rewrites the file.
"""

import json
import os
import sys

import django

from product import ROOT

FILE = ROOT / "docs" / "reference" / "openapi.json"
COMMAND = "python -m tests.interface.openapi_document --update"

if __name__ == "__main__":
    if sys.argv[1:] != ["--update"]:
        sys.exit(f"Usage: {COMMAND}")
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.base")
    django.setup()
    from config.views import openapi

    FILE.write_text(json.dumps(openapi.document(), indent=1) + "\n")
