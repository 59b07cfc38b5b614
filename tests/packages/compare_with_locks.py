"""A script that fails unless its interpreter has exactly Quorate and the packages of the given lock files."""

import re
import sys
from importlib.metadata import distributions
from pathlib import Path

from pip._vendor.packaging.requirements import Requirement
from pip._vendor.packaging.utils import canonicalize_name

if __name__ == "__main__":
    text = "".join(Path(lock).read_text() for lock in sys.argv[1:])
    pins = map(Requirement, re.findall(r"^(\w.*) \\$", text, re.MULTILINE))
    locked = {f"{pin.name}{pin.specifier}" for pin in pins if not pin.marker or pin.marker.evaluate()}
    packages = [each for each in distributions() if not each.name.startswith("quorate")]
    installed = {f"{canonicalize_name(each.name)}=={each.version}" for each in packages}
    assert installed == locked, sorted(installed ^ locked)
    print(f"all {len(installed)} installed versions equal the lock")
