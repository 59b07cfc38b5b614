"""Boot Debian in QEMU, and run the manual's commands under systemd and under Docker Compose."""

import argparse
import json
import os
import shutil
import signal
import sys
import time
from pathlib import Path

from tests.campaigns.booted_machine.compose_case import ComposeCase
from tests.campaigns.booted_machine.guest import Guest
from tests.campaigns.booted_machine.preparation import Preparation
from tests.campaigns.booted_machine.systemd_case import SystemdCase

# The path is relative to the checkout, because the path of a socket may have only 107 bytes.
CACHE = Path(".cache/booted-machine")
FOLDER = CACHE / "run"
CASES = {"systemd": SystemdCase, "compose": ComposeCase}


class Record:
    """The finished steps and their facts for one part of the campaign, which a resumed run reads back."""

    def __init__(self, name):
        self._name, self._file = name, FOLDER / f"{name}.json"
        self._lines, self.facts = json.loads(self._file.read_text()) if self._file.exists() else ([], {})

    def run(self, *steps):
        print(f"{self._name}:", *self._lines, sep="\n", flush=True)
        for step in steps[len(self._lines) :]:
            began = time.monotonic()
            result = step()
            detail = f" ({result.strip()})" if result else ""
            self._lines.append(f"ok {time.monotonic() - began:5.0f} s  {step.__doc__}{detail}")
            self._file.write_text(json.dumps([self._lines, self.facts]))
            print(self._lines[-1], flush=True)


def run_case(name, preparation, keep):
    if name == "compose":
        Record("images").run(preparation.build_images)
    record = Record(name)
    case = CASES[name](preparation, FOLDER / name, record.facts)
    try:
        record.run(*case.steps())
    except BaseException:
        if not keep:
            case.guest.cut_power()
            # The remaining steps need the running guest, so a resumed run starts this case again.
            (FOLDER / f"{name}.json").unlink(missing_ok=True)
        raise
    case.guest.cut_power()


def main():
    parser = argparse.ArgumentParser(prog="bin/campaign booted-machine", description=__doc__)
    parser.add_argument("--case", choices=CASES, help="run only this case")
    parser.add_argument("--resume", action="store_true", help="skip the steps that the last run finished")
    parser.add_argument("--keep", action="store_true", help="leave the guest running if a step fails")
    parser.add_argument(
        "--run", metavar="SCRIPT", help="run a script, such as poweroff, in the guest of --case"
    )
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("debootstrap and chroot need root")
    if options.run and not options.case:
        parser.error("--run needs --case")
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    if options.run:
        print(Guest(FOLDER / options.case).run(options.run), end="")
        return
    if not options.resume:
        for name in CASES:
            Guest(FOLDER / name).cut_power()
        shutil.rmtree(FOLDER, ignore_errors=True)
    # The root folders have setuid programs, and files whose user ids may belong to users of the host.
    CACHE.mkdir(mode=0o700, parents=True, exist_ok=True)
    FOLDER.mkdir(exist_ok=True)
    record = Record("preparation")
    preparation = Preparation(FOLDER, CACHE, record.facts)
    record.run(preparation.install_debian, preparation.install_quorate, preparation.migrate)
    for name in [options.case] if options.case else CASES:
        run_case(name, preparation, options.keep)
    print("All steps passed.")


if __name__ == "__main__":
    main()
