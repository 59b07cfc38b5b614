"""What pyproject.toml cannot say: the dependencies of both packages, and what `quorate-signer` takes from
outside of this folder.
"""

from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

# The package's own __main__; what only makes the package.
_LEFT_OUT = {"__main__.py", "pyproject.toml", "hatch_build.py", "README.md", "__pycache__"}


class Requirements(MetadataHookInterface):
    """Takes the dependencies from the files of which bin/lock makes the locks."""

    def update(self, metadata: dict[str, Any]) -> None:
        # An unpacked sdist knows them already.
        if "dependencies" not in metadata:
            metadata["dependencies"] = _requirements(Path(self.root, self.config["requirements"]))


class Tree(BuildHookInterface[Any]):
    """Lays the project's folders below the package, as pyproject.toml above does for `quorate`."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        signers = Path(self.root)
        # An unpacked sdist is laid out already.
        if (signers / "quorate_signer").is_dir():
            return
        project, tree = signers.parent, "quorate_signer/tree"
        build_data["force_include"] |= {
            str(project / "quorate" / "__init__.py"): "quorate_signer/__init__.py",
            str(signers / "__main__.py"): "quorate_signer/__main__.py",
            str(project / "LICENSE"): "quorate_signer/LICENSE",
            **{
                str(project / name): f"{tree}/{name}"
                for name in ("product.py", "mpc", "chains", "wire", "docs")
            },
            **{
                str(each): f"{tree}/signers/{each.name}"
                for each in signers.iterdir()
                if each.name not in _LEFT_OUT
            },
        }


def _requirements(file: Path) -> list[str]:
    found = []
    for line in file.read_text().splitlines():
        requirement = line.partition("#")[0].strip()
        if requirement.startswith("-r "):
            found += _requirements(file.parent / requirement.removeprefix("-r "))
        elif requirement and not requirement.startswith("-"):
            found.append(requirement)
    return found
