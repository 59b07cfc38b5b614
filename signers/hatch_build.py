"""Build hooks for what pyproject.toml cannot express: the dependencies of both packages, and the files that
`quorate-signer` takes from outside this folder.
"""

import os
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

# `__main__.py` goes to the top of the package instead. The others are needed only for the build, or not at
# all.
_LEFT_OUT = {"__main__.py", "pyproject.toml", "hatch_build.py", "README.md", "__pycache__"}


class RequirementsHook(MetadataHookInterface):
    """A metadata hook that reads the dependencies from the requirements files, which bin/lock also uses."""

    def update(self, metadata: dict[str, Any]) -> None:
        # An unpacked sdist already lists its dependencies.
        if "dependencies" in metadata:
            return
        file = Path(self.root, self.config["requirements"]).resolve()
        requirements = _requirements(file)
        # No index has a coincurve for this Python. A distribution comes with the adapted wheel, and an
        # installation from source builds it.
        if not os.environ.get("QUORATE_DISTRIBUTION"):
            adapted = f"coincurve @ {(file.parent / 'coincurve').as_uri()}"
            requirements = [adapted if each.startswith("coincurve=") else each for each in requirements]
        metadata["dependencies"] = requirements


class SourceTreeHook(BuildHookInterface[Any]):
    """A build hook that copies the project's folders into the package, as the root pyproject.toml does for
    `quorate`.
    """

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        signers = Path(self.root)
        # An unpacked sdist already has this layout.
        if (signers / "quorate_signer").is_dir():
            return
        project, tree = signers.parent, "quorate_signer/tree"
        build_data["force_include"] |= {
            str(project / "quorate" / "__init__.py"): "quorate_signer/__init__.py",
            str(signers / "__main__.py"): "quorate_signer/__main__.py",
            str(project / "LICENSE"): "quorate_signer/LICENSE",
            str(project / "requirements/signer.txt"): f"{tree}/requirements/signer.txt",
            **{
                str(project / name): f"{tree}/{name}"
                for name in ("product.py", "mpc", "chains", "wire", "docs", "verifier")
            },
            **{
                str(entry): f"{tree}/signers/{entry.name}"
                for entry in signers.iterdir()
                if entry.name not in _LEFT_OUT
            },
        }


def _requirements(file: Path) -> list[str]:
    """Return the requirements in a pip requirements file, including those of the files that it includes."""
    requirements = []
    for line in file.read_text().splitlines():
        requirement = line.partition("#")[0].strip()
        if requirement.startswith("-r "):
            requirements += _requirements(file.parent / requirement.removeprefix("-r "))
        elif requirement and not requirement.startswith("-"):
            requirements.append(requirement)
    return requirements
