"""A user's Node.js project that has installed the TypeScript client from its tarball."""

from dataclasses import dataclass
from pathlib import Path

from bin import _typescript
from tests.live.chains.external_clients import NODE, run

_COMPILER_OPTIONS = ("--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext", "--types", "node")


@dataclass(frozen=True)
class NodeProject:
    folder: Path

    @classmethod
    def create(cls, folder: Path) -> NodeProject:
        (folder / "package.json").write_text('{"type": "module"}')
        _typescript.run_npm(
            folder, "install", "--prefer-offline", "--ignore-scripts", _typescript.build(folder)
        )
        # The client must load before its optional peer, viem, is added.
        run(NODE, "--input-type=module", given='import "quorate-client"', folder=folder)
        for name in ("viem", "@types", "typescript"):
            (folder / "node_modules" / name).symlink_to(_typescript.provide_packages() / name)
        return cls(folder)

    def add_script(self, name: str, source: str) -> tuple[Path, Path]:
        """Write a script, check its types if it has any, and return the command that runs it."""
        (self.folder / name).write_text(source)
        if name.endswith(".ts"):
            run(NODE, "node_modules/typescript/bin/tsc", *_COMPILER_OPTIONS, name, folder=self.folder)
        return NODE, self.folder / name
