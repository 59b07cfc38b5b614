"""The comparison of the installed dependencies with a lock file, for `self-test` and `quorate setup`."""

import re
from contextlib import suppress
from importlib.metadata import PackageNotFoundError, version

import product


def describe_differences(lock: str) -> str:
    """Return a warning about the versions that are not in requirements/`lock`, or "" if there are none."""
    if product.IS_BUNDLE:
        return ""  # A bundle is built from the lock, and has no package metadata.
    pins = re.findall(r"^([\w.-]+)==(\S+)", (product.ROOT / "requirements" / lock).read_text(), re.MULTILINE)
    differences = []
    for name in dict(pins):
        # A lock covers all platforms and Pythons, so a package can be absent or have several versions.
        locked = [pinned for package, pinned in pins if package == name]
        with suppress(PackageNotFoundError):
            if version(name) not in locked:
                differences.append(f"{name} {version(name)} (locked: {' or '.join(locked)})")
    if not differences:
        return ""
    return (
        f"these versions differ from the lock file, and are not tested: {', '.join(differences)}. For real"
        " keys, install with bin/install (docs/operators/install.md#installing-the-packages)."
    )
