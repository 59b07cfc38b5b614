"""The generator of the finished demos that tests/live/test_upgrade.py resumes.

`python -m tests.campaigns.released_demos [VERSION...]` installs each release from the git history, runs its
demo, and archives the state folder.
"""

import sys
import tarfile
import tempfile
from pathlib import Path

from bin._vectors import LOCAL_FOLDER
from tests.campaigns.releases import RELEASES, ReleaseUnavailable, checkout_release


def save_demo(version):
    """Run the demo of a release, and return the path of its archive."""
    target = LOCAL_FOLDER / "released" / f"state-{RELEASES[version][:7]}.tar.gz"
    target.parent.mkdir(parents=True, exist_ok=True)
    partial = target.with_suffix(".new")
    with tempfile.TemporaryDirectory() as folder:
        state = Path(folder, "state")
        checkout_release(version).run("-m", "quickstart", "--exit", "--port", "0", "--state", str(state))
        with tarfile.open(partial, "w:gz") as archive:
            archive.add(state, "state")
    return partial.replace(target)


if __name__ == "__main__":
    if not set(sys.argv[1:]) <= set(RELEASES):
        sys.exit(f"Usage: python -m tests.campaigns.released_demos [{' | '.join(RELEASES)}]...")
    try:
        for version in sys.argv[1:] or RELEASES:
            print(save_demo(version))
    except ReleaseUnavailable as error:
        sys.exit(str(error))
