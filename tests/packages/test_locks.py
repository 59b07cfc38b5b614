"""Tests of the lock files' hashes, and of the minimum age of the packages that bin/lock chooses."""

import json
import shutil
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from bin import _runtimes
from bin._sbom import parse_lock
from product import ROOT
from tests.packages.building import run

AGES = {"1.0.0": timedelta(days=30), "2.0.0": timedelta(days=7.1), "3.0.0": timedelta(days=6.9)}
SOURCES = sorted((ROOT / "requirements").rglob("*.in"))


@pytest.mark.core
def test_every_locked_package_has_an_exact_version_and_a_hash():
    assert all(parse_lock(source.with_suffix(".txt").read_text()) for source in SOURCES)
    for entry in ("click==8.0\n", f"click>=8 \\\n    --hash=sha256:{'0' * 64}\n"):
        with pytest.raises(ValueError, match="lacks an exact version or a hash"):
            parse_lock(entry)


@pytest.mark.core
@pytest.mark.parametrize("version", ["2.0.0", "3.0.0"])
def test_the_bundles_keep_their_python_while_a_build_is_too_new(monkeypatch, version):
    built = int((datetime.now(UTC) - AGES[version]).timestamp())
    package = {"name": "python", "version": version, "build": "0", "sha256": "ab", "timestamp": built}
    monkeypatch.setattr(_runtimes, "_create", lambda *_: json.dumps({"actions": {"LINK": [package]}}))
    locked = json.loads((ROOT / "requirements/runtimes.json").read_text())["linux"]
    assert _runtimes._resolve("linux", 7) == ({"python=2.0.0=0": "ab"} if version == "2.0.0" else locked)


class Registry(BaseHTTPRequestHandler):
    """A Python index (PEP 691) and an npm registry, with the package `example` in the versions of `AGES`."""

    def do_GET(self):
        times = {version: f"{datetime.now(UTC) - age:%Y-%m-%dT%H:%M:%SZ}" for version, age in AGES.items()}
        if self.path.endswith(".metadata"):
            body = f"Metadata-Version: 2.1\nName: example\nVersion: {self.path.split('-')[1]}\n"
        elif self.path.startswith("/simple/"):
            wheels = {f"example-{version}-py3-none-any.whl": time for version, time in times.items()}
            same = {"hashes": {"sha256": "0" * 64}, "core-metadata": True}
            files = [{"filename": name, "url": name, "upload-time": at} | same for name, at in wheels.items()]
            body = json.dumps({"meta": {"api-version": "1.1"}, "name": "example", "files": files})
        else:
            same = {"name": "example", "dist": {"tarball": f"http://{self.headers['Host']}/example.tgz"}}
            versions = {version: {"version": version} | same for version in AGES}
            body = json.dumps({"name": "example", "versions": versions, "time": times})
        self.send_response(200)
        self.send_header("Content-Type", "application/vnd.pypi.simple.v1+json")
        self.end_headers()
        self.wfile.write(body.encode())


@pytest.fixture
def registry():
    with ThreadingHTTPServer(("127.0.0.1", 0), Registry) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.security
def test_locking_ignores_versions_that_are_less_than_seven_days_old(registry, tmp_path):
    for name in ("bin", "requirements", "requirements/tests"):
        (tmp_path / name).mkdir()
    for name in ("bin/lock", "bin/_common.sh"):
        shutil.copy(ROOT / name, tmp_path / "bin")
    for name in (".venv-dev", ".venv-node"):
        (tmp_path / name).symlink_to(ROOT / name)
    for source in SOURCES:
        (tmp_path / source.relative_to(ROOT)).write_text("example\n")
    npm_locks = [tmp_path / name for name in run("git", "ls-files", "*/package-lock.json", cwd=ROOT).split()]
    for lock in npm_locks:
        lock.parent.mkdir(parents=True, exist_ok=True)
        lock.with_name("package.json").write_text('{"dependencies": {"example": "*"}}')
    settings = ("UV_NO_CONFIG=1", f"UV_DEFAULT_INDEX={registry}/simple", f"npm_config_registry={registry}")
    path = f"PATH={tmp_path}/.venv-dev/bin:/usr/bin:/bin"
    run("env", "-i", f"HOME={tmp_path}", path, *settings, tmp_path / "bin/lock")

    locks = [(tmp_path / source.relative_to(ROOT)).with_suffix(".txt").read_text() for source in SOURCES]
    assert {package.version for lock in locks for package in parse_lock(lock)} == {"2.0.0"}
    packages = [json.loads(lock.read_text())["packages"] for lock in npm_locks if lock.exists()]
    assert {each["node_modules/example"]["version"] for each in packages} == {"2.0.0"}
