"""Build the image of docker/Dockerfile, and run the services of docker/compose.yaml from it until a KeyGen
succeeds: migrate, site, worker, sweeper, the demo's three nodes and the service signer. Then restore a dump
with the commands of docs/operators/containers.md.

No container engine is needed: buildah builds and runs the image, on a base that debootstrap makes from this
machine's Debian packages. Needs root and about 4 GB in the folder for temporary files ($TMPDIR). Exits with
status 0 on success, 1 if a step failed, and 2 if the tools are unavailable.
"""

import argparse
import ast
import ctypes
import fcntl
import json
import os
import platform
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import psycopg

from bin._runtimes import install_python
from product import VERSION
from quickstart.processes import ProcessDied, die_with_parent
from tests.docker.boot import SERVERS, Boot
from tests.docker.docker_files import DOCKER, ROOT
from tests.services import ServiceError, programs, provide_postgres
from tests.services.migrated_database import run_client

IMAGE = f"quorate:{VERSION}"
# This base image has no package sources, so it needs what the Dockerfile would install from them.
_BASE_PACKAGES = "postgresql-client"
# The pip settings that are needed to reach the package index.
_PIP_SETTINGS = ("index-url", "extra-index-url", "trusted-host", "proxy", "cert")
_PUBLIC = {"deb.debian.org", "pypi.org", "files.pythonhosted.org"}
# buildah writes a name cache here, whatever storage it is given.
_CACHE = Path("/var/lib/containers")
_CLONE_NEWNET, _SIOCSIFFLAGS, _IFF_UP = 0x40000000, 0x8914, 1


class StepFailed(AssertionError):
    """A step failed. The message ends with the output of its program."""


def add_python(root):
    """Install the bundles' Python into a Debian system, whose own Python is too old."""
    install_python("linux", root / "opt/python", "--relocate-prefix=/opt/python")
    # These records name this machine's package mirrors.
    shutil.rmtree(root / "opt/python/conda-meta")
    for name in ("python", "python3.14"):
        (root / "usr/local/bin" / name).symlink_to("/opt/python/bin/python3.14")


class Buildah:
    """A buildah runner with private storage in `folder` and this machine's package sources."""

    def __init__(self, folder):
        self.folder = folder
        places = ("--root", str(folder / "storage"), "--runroot", str(folder / "run"))
        self._buildah = programs.buildah().command("buildah", *places, "--storage-driver", "vfs")
        self._hosts = set()

    def command(self, *arguments):
        return (*self._buildah, *map(str, arguments))

    def call(self, *arguments):
        """Run buildah and return its output."""
        return self._run(self.command(*arguments))

    def find_archive(self):
        """Return the name of this machine's Debian release, and the URL of its package archive."""
        release = platform.freedesktop_os_release().get("VERSION_CODENAME", "")
        targets = ("apt-get", "indextargets", "--format", "$(CODENAME) $(COMPONENT) $(REPO_URI)")
        archives = [line.split() for line in self._run((*targets, "Created-By: Packages")).splitlines()]
        found = [address for name, component, address in archives if (name, component) == (release, "main")]
        if not found:
            raise ServiceError("apt knows no archive of this machine's release: name a base with --base")
        self._remember(found[0])
        return release, found[0]

    def debian(self):
        """Build a base image of this machine's Debian release, and return its id."""
        release, archive = self.find_archive()
        container = self.call("from", "scratch").strip()
        root = Path(self.call("mount", container).strip())
        debootstrap = programs.debootstrap().command("debootstrap", "--variant=minbase")
        self._run((*debootstrap, f"--include={_BASE_PACKAGES}", release, str(root), archive))
        add_python(root)
        # The image must not reveal this machine's package mirrors.
        for place in ("etc/apt/sources.list", "var/log/bootstrap.log", "var/lib/apt/lists", "var/cache/apt"):
            shutil.rmtree(root / place) if (root / place).is_dir() else (root / place).unlink(missing_ok=True)
        for name in ("hostname", "resolv.conf"):
            (root / "etc" / name).write_text("")
        return self.call("commit", "--quiet", "--rm", container, "localhost/quorate-base").strip()

    def build(self, base):
        """Build the image in the way that `docker build` does."""
        self.call(
            *("build", "--isolation", "chroot", "--format", "docker", "--pull-never"),
            *("--build-arg", f"PYTHON_IMAGE={base}", *self._pip_secrets()),
            *("--file", DOCKER / "Dockerfile", "--ignorefile", DOCKER / "Dockerfile.dockerignore"),
            *("--tag", IMAGE, ROOT),
        )

    def pip_settings(self):
        """Return the settings with which this machine's pip reaches its package index."""
        printed = self._run((sys.executable, "-m", "pip", "config", "list"))
        # pip lists the environment's settings first, and they take precedence.
        lines = reversed(re.findall(r"^[\w:]+\.([\w-]+)=(.*)$", printed, re.MULTILINE))
        return {name: ast.literal_eval(text) for name, text in lines if name in _PIP_SETTINGS}

    def _pip_secrets(self):
        """Return options that pass pip's settings as secrets to the step that downloads packages."""
        settings, secrets = self.pip_settings(), []
        if certificates := settings.get("cert"):
            settings["cert"] = "/run/secrets/pip.pem"
            secrets += ["--secret", f"id=pip.pem,src={certificates}"]
        for text in settings.values():
            self._remember(text)
        file = self.folder / "pip.conf"
        file.touch(mode=0o600)
        lines = [f"{name} = " + "\n  ".join(text.split()) for name, text in settings.items()]
        file.write_text("\n".join(("[global]", *lines, "")))
        return [*secrets, "--secret", f"id=pip.conf,src={file}"]

    def _remember(self, text):
        self._hosts |= set(re.findall(r"://(?:[^/@\s]*@)?([^/:\s]+)", text)) - _PUBLIC

    def _run(self, command):
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise StepFailed(self._hidden("\n".join((done.stdout + done.stderr).splitlines()[-25:])))
        return done.stdout

    def _hidden(self, text):
        """Remove the URLs of this machine's package mirrors from the text, because they may contain a
        password.
        """
        text = re.sub(r"\b(https?)://\S+", r"\1://...", text)
        for host in self._hosts:
            text = text.replace(host, "...")
        return text

    def check_nothing_stayed(self, root):
        """Check that no file in the image names the mirrors that its packages came from."""
        for host in self._hosts:
            search = ("grep", "-rlF", "--", host, ".")
            found = subprocess.run(search, cwd=root, capture_output=True, text=True, check=False).stdout
            if found:
                raise StepFailed(f"the image names an archive of this machine:\n{found}")


class Containers(Boot):
    """The services run from the image, with as many of the compose file's restrictions as buildah
    supports.
    """

    patience_s = 300.0

    def __init__(self, workshop, say):
        super().__init__(workshop.folder, 8000)
        self._workshop, self._say = workshop, say
        names = [word for name in SERVERS for word in ("--add-host", f"{name}:127.0.0.1")]
        self._container = workshop.call("from", "--pull-never", *names, IMAGE).strip()
        self.root = Path(workshop.call("mount", self._container).strip())
        workshop.check_nothing_stayed(self.root)
        for name in self.services.keys() - SERVERS:
            for volume in self.services[name].get("volumes", []):
                self._make_volume(*volume.split(":"))
        self._began = time.time()

    def _make_volume(self, name, target):
        """Create a named volume with the owner and mode of its mount point in the image, as Docker does."""
        volume, like = self.volumes[name], (self.root / target.lstrip("/")).stat()
        volume.mkdir(parents=True, exist_ok=True)
        os.chown(volume, like.st_uid, like.st_gid)
        volume.chmod(like.st_mode & 0o777)

    def command(self, name, arguments):
        options = run_options(self.services[name], self.secrets, self.volumes)
        run = ("run", "--isolation", "chroot", *options)
        # buildah has no option for no-new-privileges, but its children inherit the flag.
        return ("setpriv", "--no-new-privs", *self._workshop.command(*run, self._container, "--", *arguments))

    def up(self, name):
        with timed(self._say, f"{name}: {' '.join(self.services[name]['command'])}"):
            super().up(name)

    def start_redis(self):
        """Start Redis with the command and the secret from the compose file."""
        program, file = self.services["redis"]["command"]
        configuration = file.replace("/run/secrets", str(self.secrets))
        self.processes.start("redis", programs.redis().command(program, configuration))

    def await_the_daily_backup(self):
        self.up("backup")
        self.wait_for(lambda: any(self.volumes["backups"].glob("*.dump")), "the daily backup")

    def restore_a_dump(self, postgres):
        """Make a dump as the superuser, revoke the API key, and load the dump in the service `migrate`."""
        url = f"{postgres.url.rpartition('/')[0]}/quorate_coordinator"
        dump = self.volumes["dump"] = self._workshop.folder / "quorate.dump"
        dump.touch(mode=0o600)
        dump.write_bytes(run_client("pg_dump", "--format=custom", url))
        shutil.chown(dump, 10001)
        with psycopg.connect(url) as database:
            [(key,)] = database.execute("SELECT public_key FROM vaults_apikey")
        self.succeed("site", "quorate", "manage", "access", "revoke-key", "--public-key", key)
        names = "site", "worker", "sweeper", "backup"
        for name in names:
            # A signal to buildah alone would leave the service running.
            process = self.processes.children.pop(name).process
            for pid in _list_descendants(process.pid):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            process.wait()
        self.services["migrate"]["volumes"] = ["dump:/quorate.dump:ro"]
        done = self.run("migrate", "quorate", "manage", "restored", "load", "/quorate.dump")
        assert done.returncode == 0, done.stdout + done.stderr
        result = json.loads(done.stdout)
        assert (result["restored"], len(result["withdrawn_again"])) == (1, 1), result
        assert result["access"]["api_keys"] == []
        self.succeed("migrate", "quorate", "manage", "restored", "access", "--reviewed")
        for name in ("migrate", *names):
            self.up(name)
        status = "site", "quorate", "manage", "restored", "status"
        self.wait_for(lambda: not json.loads(self.run(*status).stdout)["vaults"], "the state Restored to end")

    def check_nothing_was_written(self):
        """Check that no service wrote a file that a read-only file system would have refused."""
        user = int(self.services["site"]["user"].split(":")[0])
        entries = ((path, path.lstat()) for path in self.root.rglob("*"))
        written = [path for path, entry in entries if entry.st_uid == user and entry.st_mtime > self._began]
        if written:
            names = ", ".join(f"/{path.relative_to(self.root)}" for path in written)
            raise StepFailed(f"written beside the volumes: {names}")


def _list_descendants(pid):
    files = Path(f"/proc/{pid}/task").glob("*/children")
    children = [int(each) for file in files for each in file.read_text().split()]
    return [each for child in children for each in (*_list_descendants(child), child)]


def run_options(service, secrets, volumes):
    """Translate a service of the compose file into options for `buildah run`."""
    options = ["--user", service["user"]]
    options += [word for name in service["cap_drop"] for word in ("--cap-drop", name.lower())]
    for name, value in service.get("environment", {}).items():
        options += ["--env", f"{name}={value}"]
    for name in service.get("secrets", []):
        options += ["--volume", f"{secrets / name}:/run/secrets/{name}:ro"]
    for volume in service.get("volumes", []):
        name, target = volume.split(":", 1)
        options += ["--volume", f"{volumes[name]}:{target}"]
    for entry in service["tmpfs"]:
        target, _, settings = entry.partition(":")
        given = "".join(f",tmpfs-{setting}" for setting in settings.split(","))
        options += ["--mount", f"type=tmpfs,destination={target}{given}"]
    return options


@contextmanager
def timed(say, what):
    began = time.monotonic()
    yield
    say(f"ok  {time.monotonic() - began:6.1f} s  {what}")


def enter_network_namespace():
    """Move this process and its future children into a network namespace that has only loopback."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(_CLONE_NEWNET) != 0:
        raise ServiceError(f"no network namespace: {os.strerror(ctypes.get_errno())}")
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, _SIOCSIFFLAGS, struct.pack("16sh22x", b"lo", _IFF_UP))


def run(base, folder, say):
    """Run every stage. The first failure raises an exception."""
    workshop = Buildah(folder)
    if base:
        with timed(say, f"base: {base}"):
            base = workshop.call("pull", "--quiet", base).strip()
    else:
        with timed(say, "base: Debian with its Python, by debootstrap"):
            base = workshop.debian()
    with timed(say, f"build: docker/Dockerfile, {IMAGE}"):
        workshop.build(base)
    enter_network_namespace()
    with provide_postgres(port=5432) as postgres:
        containers = Containers(workshop, say)
        try:
            containers.start_redis()
            containers.make_databases(postgres)
            containers.everything_up()
            with timed(say, "KeyGen of alice, bob and carol, 2 of 3: Success"):
                containers.make_a_key()
            with timed(say, "audit log verified, nothing written in the image"):
                containers.check_afterwards()
                containers.check_nothing_was_written()
            with timed(say, "the daily backup is in its volume"):
                containers.await_the_daily_backup()
            with timed(say, "a dump restored, a revoked key stays revoked, the state Restored ended"):
                containers.restore_a_dump(postgres)
                containers.check_nothing_was_written()
        finally:
            containers.processes.stop()


def run_in_namespaces(folder, arguments):
    """Run the stages in new PID and mount namespaces, so that the kernel cleans up however they end."""
    own = ("unshare", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child")
    itself = (sys.executable, "-m", "tests.campaigns.image", "--inside", str(folder), *arguments)
    unwanted = [folder] if _CACHE.exists() else [folder, _CACHE]
    process = subprocess.Popen((*own, *itself), start_new_session=True, preexec_fn=die_with_parent)
    try:
        return process.wait()
    finally:
        process.kill()
        process.wait()
        # A process that is still exiting may write once more.
        for _ in range(100):
            for each in unwanted:
                shutil.rmtree(each, ignore_errors=True)
            if not folder.exists():
                break
            time.sleep(0.1)


def run_stages(folder, base):
    """Run the stages and return the command's exit status."""
    os.environ["TMPDIR"] = tempfile.tempdir = str(folder)
    began = time.monotonic()
    try:
        run(base, folder, say)
    except ServiceError as error:
        print(f"bin/campaign image: {error}", file=sys.stderr)
        return 2
    except (AssertionError, ProcessDied) as error:
        print(f"BROKEN: {error}", file=sys.stderr)
        return 1
    say(f"all of it held ({time.monotonic() - began:.0f} s)")
    return 0


def say(line):
    print(line, flush=True)


def main():
    parser = argparse.ArgumentParser(
        prog="bin/campaign image", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--base", metavar="IMAGE", help="a Python image instead, by any name that `buildah pull` takes"
    )
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        return run_stages(options.inside, options.base)
    if os.geteuid() != 0:
        parser.error("root is needed: debootstrap and buildah change into the folders that they fill")
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    try:
        for program in (programs.buildah, programs.debootstrap, programs.postgres, programs.redis):
            program()
        folder = Path(tempfile.mkdtemp(prefix="quorate-image-"))
        # Postgres and the containers have users of their own.
        folder.chmod(0o711)
        return run_in_namespaces(folder, sys.argv[1:])
    except ServiceError as error:
        print(f"bin/campaign image: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("bin/campaign image: interrupted", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
