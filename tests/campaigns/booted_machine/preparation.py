"""The steps that run outside the guest, because they need a package archive or are too slow when emulated."""

import os
import re
import shutil
import subprocess
from hashlib import sha256
from pathlib import Path

from product import ROOT
from tests.campaigns.booted_machine import manual
from tests.campaigns.image import IMAGE, Buildah, add_python, enter_network_namespace
from tests.services import programs

# Debian 13 is the first release with `docker compose`.
RELEASE = "trixie"
CLONE = "/srv/quorate"
SERVERS_IMAGE = "localhost/quorate-servers"
_HERE = Path(__file__).parent
_PACKAGES = (
    "linux-image-cloud-amd64 systemd-sysv udev e2fsprogs dbus libpam-systemd polkitd sudo curl"
    " python3 ca-certificates tzdata docker.io docker-cli docker-compose apparmor"
)
_APT = """
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
apt-get update
apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-unsafe-io {}
apt-get clean
rm -r /usr/sbin/policy-rc.d /var/lib/apt/lists
"""
_AGENT_UNIT = f"""\
[Unit]
After=multi-user.target
[Service]
User=root
WorkingDirectory={CLONE}
ExecStart=/usr/bin/python3 -I {_HERE.relative_to(ROOT)}/agent.py
[Install]
WantedBy=graphical.target
"""
# The mounts exist only in a private namespace, so deleting the folder can never reach the host's files.
_ENTER = """
mount -t proc proc "$1/proc"; mount -t tmpfs -o mode=755 run "$1/run"; mount -t tmpfs shm "$1/dev/shm"
for file in /etc/hosts /etc/resolv.conf; do touch "$1$file"; mount --bind -o ro $file "$1$file"; done
if [ -n "${PIP_CERT:-}" ]; then cp "$PIP_CERT" "$1/run/pip.pem"; export PIP_CERT=/run/pip.pem; fi
exec chroot "$1" bash -euc "$2"
"""


def run(*command, **options):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    return done.stdout


def chroot(root, script, *, offline=False, **variables):
    """Run a script in the folder `root`. Its processes and mounts end with it."""
    environment = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
    environment |= {
        "PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "HOME": "/root",
        "LANG": "C.UTF-8",
        "DEBIAN_FRONTEND": "noninteractive",
    }
    unshare = ("unshare", "--mount", "--ipc", "--uts", "--pid", "--fork", "--kill-child")
    command = (*unshare, "sh", "-euc", _ENTER, "sh", root, script)
    return run(*command, env=environment | variables, preexec_fn=enter_network_namespace if offline else None)


class Preparation:
    """The guest's root folder and images in `folder`. Later runs reuse the Debian system in `cache`."""

    def __init__(self, folder, cache, facts):
        self.folder, self.root, self.facts = folder, folder / "root", facts
        self.images = [folder / "quorate.tar", folder / "servers.tar"]
        self._packages = f"{_PACKAGES} {manual.debian_packages()}"
        self._debian = cache / f"{RELEASE}-{sha256(self._packages.encode()).hexdigest()[:8]}"
        self._buildah = Buildah(folder.absolute())

    def install_debian(self):
        """Debian is installed with the guide's packages."""
        if self._debian.exists():
            return "cached"
        partial = self._debian.with_suffix(".new")
        shutil.rmtree(partial, ignore_errors=True)
        options = ("--variant=minbase", RELEASE, partial, self._buildah.find_archive()[1])
        run("unshare", "--mount", *programs.debootstrap().command("debootstrap", *options))
        chroot(partial, _APT.format(self._packages))
        partial.rename(self._debian)
        return RELEASE

    def install_quorate(self):
        """bin/install installs the coordinator, a node for all users, and alice's own node."""
        shutil.rmtree(self.root, ignore_errors=True)
        run("cp", "--archive", self._debian, self.root)
        add_python(self.root.absolute())
        clone = self.root / CLONE.lstrip("/")
        clone.mkdir()
        files = run("git", "ls-files", "--cached", "--others", "--exclude-standard", cwd=ROOT).splitlines()
        run("cp", "--parents", "--", *files, clone.absolute(), cwd=ROOT)
        node = manual.command(manual.INSTALL, "bin/install node")
        compare = "bin/python -I tests/packages/compare_with_locks.py requirements/pip.txt"
        script = f"""
            cd {CLONE}
            for user in alice carol; do useradd --create-home --shell /bin/bash $user; done
            {manual.command(manual.INSTALL, "bin/install coordinator")}
            HOME=/home/alice setpriv --reuid alice --regid alice --clear-groups {node}
            {node}
            /usr/local/lib/quorate/{compare} requirements/run.txt
            /usr/local/lib/quorate-signer/{compare} requirements/signer.txt
            /home/alice/.local/lib/quorate-signer/{compare} requirements/signer.txt
        """
        settings = self._buildah.pip_settings().items()
        variables = {f"PIP_{name.upper().replace('-', '_')}": value for name, value in settings}
        return "; ".join(chroot(self.root, script, **variables).splitlines()[-3:])

    def migrate(self):
        """A first `quorate setup`, without systemd, creates and migrates the database."""
        script = f"""
            service postgresql start; redis-server --bind 127.0.0.1 --save '' --daemonize yes
            {manual.command(manual.INSTALL, "quorate setup")} 2>&1
            . /etc/quorate/site.env
            su postgres -c 'createdb --owner quorate quorate_empty'
            DATABASE_URL=${{DATABASE_URL}}_empty quorate manage migrate --verbosity 0
            # The Postgres of the containers may be too old for this setting.
            pg_dump --no-owner ${{DATABASE_URL}}_empty | grep -v '^SET transaction_timeout' >/srv/migrated.sql
            service postgresql stop
        """
        output = chroot(self.root, script, offline=True)
        assert "checking for migrations" in output, output
        assert "differ from the lock" not in output, output
        self.facts["api_secret"] = re.search(r"not shown again:\s+(\w+)", output)[1]

    def build_images(self):
        """buildah builds docker/Dockerfile, and an image with Postgres and Redis, from Debian's packages."""
        buildah = self._buildah
        base = buildah.debian()
        buildah.build(base)
        container = buildah.call("from", "--pull-never", base).strip()
        root = Path(buildah.call("mount", container).strip())
        release, archive = buildah.find_archive()
        (root / "etc/apt/sources.list").write_text(f"deb {archive} {release} main\n")
        shutil.copy(_HERE / "postgres-entrypoint.sh", root)
        script = f"""
            groupadd --gid 999 postgres; useradd --system --uid 999 --gid 999 postgres
            {_APT.format("postgresql redis-server")}
            # Postgres works without its JIT compiler, which the guest would take minutes to unpack.
            rm -rf /var/lib/postgresql/* /usr/lib/postgresql/*/lib/{{llvmjit*,bitcode}} /usr/lib/*/libLLVM*
            install --directory --owner 999 --group 999 --mode 700 /var/lib/postgresql/data
        """
        chroot(root, script)
        buildah.call("config", "--cmd", "/postgres-entrypoint.sh", container)
        buildah.call("commit", "--quiet", "--rm", container, SERVERS_IMAGE)
        for name, file in zip((IMAGE, SERVERS_IMAGE), self.images, strict=True):
            file.unlink(missing_ok=True)
            buildah.call("push", name, f"docker-archive:{file}:{name}")

    def make_disk(self, disk):
        """Write the root folder to a disk that boots into agent.py."""
        for name, text in {
            "hostname": "guest\n",
            "hosts": f"127.0.0.1 localhost guest {manual.HOST}\n",
            "resolv.conf": "",
            "fstab": "/dev/vda / ext4 defaults 0 1\n",
            "systemd/system/agent.service": _AGENT_UNIT,
        }.items():
            (self.root / "etc" / name).write_text(text)
        chroot(self.root, "systemctl enable agent; rm -f /etc/systemd/system/timers.target.wants/*")
        disk.unlink(missing_ok=True)
        run("mkfs.ext4", "-q", "-d", self.root, disk, "8G")
