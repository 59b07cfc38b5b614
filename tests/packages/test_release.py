"""Tests of bin/release. They build clones, so they test the last commit and not uncommitted changes."""

import json
import os
import shutil
import sys
import tarfile
import zipfile
from hashlib import sha256

import pytest

from product import ROOT, VERSION
from signers.hatch_build import _requirements
from tests.live.chains.external_clients import docs_code_blocks
from tests.packages.building import create_venv, run
from tests.services import programs

NAME = f"quorate_signer-{VERSION}"
WHEEL = f"{NAME}-py3-none-any.whl"
COMPARE, INSTALL = (
    each for each in docs_code_blocks("holders/server.md", "sh", {}) if each.startswith(("sha256sum", "pip"))
)


def build_release(clone, umask="022", **environment):
    run("sh", "-c", f'umask {umask}; exec "$0" -m bin._release', sys.executable, cwd=clone, **environment)
    return clone / "dist/release"


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    clone = tmp_path_factory.mktemp("clone")
    run("git", "clone", "--quiet", "--shared", ROOT, clone)
    return build_release(clone)


@pytest.mark.security
def test_a_build_in_another_folder_at_another_time_has_the_same_hashes(release, tmp_path):
    clone = tmp_path / "another folder"
    run("git", "clone", "--quiet", "--shared", ROOT, clone)
    run("git", "config", "core.autocrlf", "true", cwd=clone)
    (clone / "signers/untracked.py").write_text("raise SystemExit\n")
    clock = {"LD_PRELOAD": str(programs.faketime()), "FAKETIME": "+400d", "TZ": "Asia/Tokyo"}
    assert run("date", "+%Y", **clock) > run("date", "+%Y")
    other = build_release(clone, "077", SOURCE_DATE_EPOCH="1900000000", **clock)
    assert run("sh", "-c", COMPARE, cwd=other) == run("sh", "-c", COMPARE, cwd=release)

    (clone / "signers/errors.py").write_text("")
    with pytest.raises(AssertionError, match="Commit or undo these changes"):
        build_release(clone)


@pytest.mark.story
def test_the_documented_check_notices_a_change_of_any_file(release, tmp_path):
    for name in (WHEEL, f"{NAME}.tar.gz", f"{NAME}.cdx.json", "requirements.txt"):
        shutil.copytree(release, tmp_path, dirs_exist_ok=True)
        (tmp_path / name).write_bytes((release / name).read_bytes() + b"\n")
        with pytest.raises(AssertionError, match=f"{name}: FAILED"):
            run("sh", "-c", COMPARE, cwd=tmp_path, LC_ALL="C")


@pytest.mark.story
def test_the_source_archive_has_the_code_of_the_wheel(release):
    run("gzip", "--test", release / f"{NAME}.tar.gz")
    with zipfile.ZipFile(release / WHEEL) as wheel, tarfile.open(release / f"{NAME}.tar.gz") as sdist:
        assert {entry.compress_type for entry in wheel.infolist()} == {zipfile.ZIP_STORED}
        names = [name for name in wheel.namelist() if ".dist-info/" not in name]
        assert "quorate_signer/tree/signers/daemon.py" in names
        assert [
            name for name in names if wheel.read(name) != sdist.extractfile(f"{NAME}/{name}").read()
        ] == []


@pytest.mark.security
def test_the_sbom_has_the_wheel_and_every_locked_dependency(release):
    sbom = json.loads((release / f"{NAME}.cdx.json").read_text())
    lock, components = (release / "requirements.txt").read_text(), sbom["components"]
    (own_hash,) = sbom["metadata"]["component"]["hashes"]
    assert own_hash["content"] == sha256((release / WHEEL).read_bytes()).hexdigest()
    pins = [line.split()[0] for line in lock.splitlines() if line[:1].isalpha()]
    assert [f"{each['name']}=={each['version']}" for each in components] == pins
    assert sum(len(each["externalReferences"][0]["hashes"]) for each in components) == lock.count("--hash")
    names = {each["bom-ref"]: each["name"] for each in (sbom["metadata"]["component"], *components)}
    graph = {names[each["ref"]]: {names[ref] for ref in each["dependsOn"]} for each in sbom["dependencies"]}
    assert len(graph["quorate-signer"]) == len(_requirements(ROOT / "requirements/signer.in"))
    assert (graph["pynacl"], graph["cffi"]) == ({"cffi"}, {"pycparser"})


@pytest.mark.security
def test_the_lock_has_the_hash_of_each_adapted_coincurve(release):
    hashes = {sha256(wheel.read_bytes()).hexdigest() for wheel in release.glob("coincurve-*.whl")}
    assert len(hashes) == 5
    assert [each for each in hashes if each not in (release / "requirements.txt").read_text()] == []


@pytest.mark.campaign
def test_the_documented_installation_gives_a_working_node(release, tmp_path):
    commands, _ = create_venv(tmp_path / "venv")
    run("sh", "-c", INSTALL, cwd=release, PATH=f"{commands}:{os.environ['PATH']}")
    run(commands / "quorate-signer", "self-test", cwd=tmp_path, HOME=str(tmp_path))
