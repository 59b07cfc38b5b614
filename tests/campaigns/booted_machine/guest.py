"""An emulated machine without a network device, which runs scripts through agent.py."""

import json
import secrets
import shlex
import socket
import subprocess
import time
from contextlib import suppress
from datetime import UTC, datetime

from tests.services import programs

_SCRIPT_TIMEOUT_S = 3600
_BOOT_TRIES = 200


class Guest:
    """The machine whose disk, sockets and logs are in `folder`. An earlier process may have started it."""

    def __init__(self, folder):
        self.folder, self.disk = folder, folder / "disk"

    def boot(self, root, drives, units, clock):
        """Boot the kernel of the folder `root` at the time `clock`. `units` are arguments for systemd."""
        self.cut_power()
        kernel = f"root=/dev/vda ro console=ttyS0 quiet mitigations=off {units}"
        options = [
            *("-nodefaults", "-nic", "none", "-display", "none", "-m", "4G", "-cpu", "Westmere"),
            # While the guest is busy, its clock advances by one nanosecond for each instruction. The
            # product's timeouts thus see a slow single core, however slow the emulation is.
            *("-accel", "tcg", "-icount", "shift=0"),
            *("-rtc", f"base={datetime.fromtimestamp(clock, UTC):%Y-%m-%dT%H:%M:%S},clock=vm"),
            *("-kernel", root / "vmlinuz", "-initrd", root / "initrd.img", "-append", kernel),
            *("-device", "virtio-rng-pci", "-serial", f"file:{self.folder}/console.log"),
            *("-serial", f"unix:{self.folder}/agent,server=on,wait=off"),
            *("-monitor", f"unix:{self.folder}/monitor,server=on,wait=off", "-daemonize"),
        ]
        for drive in (self.disk, *drives):
            options += ["-drive", f"file={drive},format=raw,if=virtio"]
        subprocess.run(programs.qemu().command("qemu-system-x86_64", *options), check=True)
        for _ in range(_BOOT_TRIES):
            with suppress(TimeoutError):
                return self.run("true", timeout=10)
        raise AssertionError(f"The guest did not boot. See {self.folder}/console.log.")

    def cut_power(self):
        """End QEMU without telling the guest, which loses whatever it has not written to its disks."""
        with suppress(FileNotFoundError, ConnectionError), socket.socket(socket.AF_UNIX) as monitor:
            monitor.connect(str(self.folder / "monitor"))
            monitor.sendall(b"quit\n")
            while monitor.recv(4096):
                pass

    def run(self, script, *, user="", timeout=_SCRIPT_TIMEOUT_S):
        """Run a script as root in the clone, or in a login session of `user`. Return its output."""
        if user:
            script = f"su --login {user} --command {shlex.quote(f'set -e; {script}')}"
        name, began = secrets.token_hex(8), time.monotonic()
        with socket.socket(socket.AF_UNIX) as port:
            port.settimeout(timeout)
            port.connect(str(self.folder / "agent"))
            port.sendall(f"\n{json.dumps({'id': name, 'script': script})}\n".encode())
            with port.makefile(errors="replace") as lines:
                reply = next((json.loads(line) for line in lines if f'"reply_to": "{name}"' in line), None)
        assert reply, "The guest has stopped."
        record = (
            f"$ {script}\n{reply['output']}[status {reply['status']}, {time.monotonic() - began:.0f} s]\n"
        )
        with (self.folder / "commands.log").open("a") as log:
            log.write(record)
        assert reply["status"] == 0, record
        return reply["output"]

    def wait_for(self, script):
        """Repeat a script until it succeeds, for at most five minutes of the guest's time."""
        return self.run(
            f"until ({script}) >/run/last 2>&1; do"
            " [ $SECONDS -lt 300 ] || { cat /run/last; exit 1; }; sleep 3; done; cat /run/last"
        )
