"""The table of operations in docs/api/moving-from-cobo.md, from Cobo's SDK and the coordinator's routes.

`python -m tests.interface.cobo_operations --update` rewrites it.
"""

import os
import re
import sys

import django
from django.urls import Resolver404, resolve

from product import ROOT

PAGE = ROOT / "docs/api/moving-from-cobo.md"
_HEAD = "| Method of the SDK | Endpoint |\n|---|---|\n"
_OPERATION = re.compile(r"def _(\w+)_serialize\(.*?method='(\w+)',\s+resource_path='([^']+)'", re.DOTALL)


def list_operations(api="*"):
    """Return the name, the HTTP method and the path of each operation of the newest locked SDK."""
    files = sorted(ROOT.glob(f".venv-cobo-waas2/lib/*/site-packages/cobo_waas2/api/{api}_api.py"))
    assert files, "Run `python3.14 -m bin._bootstrap cobo-waas2` first."
    return [found for file in files for found in _OPERATION.findall(file.read_text())]


def with_ids(path):
    return re.sub(r"\{\w+\}", "1", path)


def find_operation(method, path):
    try:
        match = resolve(f"/v2{with_ids(path)}")
    except Resolver404:
        return None
    return match.func.view_class.operations.get(method) if len(match.kwargs) == path.count("{") else None


def render_page():
    rows = [
        f"| `{name}` | `{method} {path}` |\n"
        for api in ("wallets", "transactions", "developers")
        for name, method, path in list_operations(api)
        if find_operation(method, path)
    ]
    before, after = PAGE.read_text().split(_HEAD)
    return before + _HEAD + "".join(rows) + re.sub(r"\A(\|.*\n)*", "", after)


if __name__ == "__main__":
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.embedded")
    django.setup()
    (PAGE.write_text if "--update" in sys.argv else print)(render_page())
