# PyInstaller's description of the node's bundle: one folder with a launcher and the command line.
import os
import re
import sys
from importlib.metadata import distribution
from pathlib import Path

ROOT = Path(SPECPATH).resolve().parent
sys.path.insert(0, str(ROOT))
from product import RECOVERY_SCRIPTS, VERSION
from signers.bundle_entry import LAUNCHER
from signers.platforms.macos_desktop import BUNDLE_ID


def project_files(*patterns):
    return sorted(path.relative_to(ROOT) for pattern in patterns for path in ROOT.glob(pattern) if path.is_file())


# The command line imports its commands by name.
commands = [f"signers.cli.{path.stem}" for path in project_files("signers/cli/[a-z]*.py")]
# The patterns are narrow, so that a key or state folder that lies in the checkout is never handed out.
data = project_files(
    "LICENSE", "docs/**/*.md", "signers/checks/*.toml", *(f"signers/**/*.{kind}" for kind in ("html", "css", "js"))
)
data += project_files(*RECOVERY_SCRIPTS)
packages = re.findall(r"^([\w-]+)==", (ROOT / "requirements/signer.txt").read_text(), re.MULTILINE)
licences = [
    (str(file.locate()), str(Path("licences", name, *file.parts[1:-1])))
    for name in packages
    for file in distribution(name).files
    if file.parts[0].endswith(".dist-info") and re.match("LICEN|COPYING|NOTICE", file.name)
]
for pattern in ("LICENSE_PYTHON.txt", "lib/python3.1?/LICENSE.txt"):
    licences += [(str(path), "licences/python") for path in Path(sys.prefix).glob(pattern)]

analysis = Analysis(
    [str(ROOT / "signers/bundle_entry.py")],
    pathex=[str(ROOT)],
    hiddenimports=[*commands, "_cffi_backend", "coincurve._cffi_backend"],
    datas=[*((str(ROOT / path), str(path.parent)) for path in data), *licences],
    excludes=["readline", "setuptools", "tkinter"],
)
# These lists of installed files depend on the folder of the build.
analysis.datas = [entry for entry in analysis.datas if Path(entry[0]).name != "RECORD"]
modules = PYZ(analysis.pure)
identity = os.environ.get("CODESIGN_IDENTITY") or None
programs = [
    EXE(modules, analysis.scripts, exclude_binaries=True, name=name, console=console, upx=False,
        codesign_identity=identity)
    for name, console in ((LAUNCHER, False), ("quorate-signer", True))
]
folder = COLLECT(*programs, analysis.binaries, analysis.datas, name=LAUNCHER, upx=False)
if sys.platform == "darwin":
    # The node has no window, so it gets no icon in the Dock.
    properties = {"CFBundleExecutable": LAUNCHER, "LSUIElement": True, "LSBackgroundOnly": False}
    BUNDLE(folder, name=f"{LAUNCHER}.app", bundle_identifier=BUNDLE_ID, version=VERSION, info_plist=properties)
