"""What both cases do with their guest: boot it, cut its power, and use the coordinator's API."""

import json
import re
import shlex
import time

from coincurve import PublicKey
from Crypto.Hash import keccak

from tests.campaigns.booted_machine import manual
from tests.campaigns.booted_machine.guest import Guest

CURL = f"curl --silent --show-error --fail-with-body --header 'Host: {manual.HOST}' http://127.0.0.1:8000"
_TEXT = "After the power cut"


def field(name, output):
    """Return a string of the JSON in a command's output."""
    return re.search(rf'"{name}": ?"([^"]+)"', output)[1]


class Case:
    """A guest with its steps. Steps keep their results in `facts`, which a resumed run reads back."""

    #: The URL of the API in the guest, and the units that only the other case needs.
    url, masked = "", ()

    def __init__(self, preparation, folder, facts):
        folder.mkdir(exist_ok=True)
        self.preparation, self.guest, self.facts = preparation, Guest(folder), facts
        self.run = self.guest.run

    def drives(self):
        raise NotImplementedError

    def boot(self):
        """The machine boots, and has no network device."""
        self.guest.cut_power()
        self.preparation.make_disk(self.guest.disk)
        self._start(time.time() + 1)
        assert self.run("find /sys/class/net/*/ -maxdepth 1 -name device") == ""
        return self.run(
            "echo Debian $(cat /etc/debian_version), $(systemctl --version | head -1), $(python3.14 -V)"
        )

    def cut_power(self):
        """The power is cut, and the machine boots again."""
        self._start(int(self.run("date +%s")) + 60)
        assert "(vda): recovery complete" in self.run("dmesg | grep EXT4")

    def _start(self, clock):
        units = " ".join(f"systemd.mask={unit}" for unit in self.masked)
        self.guest.boot(self.preparation.root, self.drives(), units, clock)

    def become_ready(self):
        """The coordinator becomes ready by itself."""
        checks = json.loads(self.guest.wait_for(f"{CURL}/readyz?jobs=1"))["checks"]
        assert set(checks.values()) == {"ok"}, checks
        return f"{len(checks)} checks are ok"

    def call(self, program):
        """Run Python in the guest, with a client of the coordinator in the variable `api`."""
        if "response_key" not in self.facts:
            self.facts["response_key"] = field(
                "public_key", self.run(f"{CURL}/.well-known/quorate-response-key")
            )
        arguments = (self.url, self.facts["api_secret"], self.facts["response_key"])
        program = f"import quorate, client; api = client.Quorate{arguments}; {program}"
        return self.run(f"/usr/local/lib/quorate/bin/python -I -c {shlex.quote(program)}").strip()

    def wait_for_key(self, output):
        """Wait for the request in the output of `create_key`, and keep the vault's address."""
        self.facts["address"] = self.call(
            f"api.request('{field('tss_request_id', output)}').wait(300);"
            " print(api.vault('Treasury').address('eth').address)"
        )
        return self.facts["address"]

    def request_signature(self):
        return self.call(f"print(api.vault('Treasury').sign(text={_TEXT!r}).id)")

    def verify_signature(self, request):
        signature = bytes.fromhex(self.call(f"print(api.request('{request}').wait(300).signature.hex())"))
        # EIP-191 defines the message, and Ethereum adds 27 to the recovery id.
        message = f"\x19Ethereum Signed Message:\n{len(_TEXT)}{_TEXT}".encode()
        key = PublicKey.from_signature_and_message(
            signature[:64] + bytes([signature[64] - 27]), message, _keccak
        )
        signer = f"0x{_keccak(key.format(compressed=False)[1:])[-20:].hex()}"
        assert signer == self.facts["address"].lower(), signer
        return f"libsecp256k1 recovers {signer}"


def _keccak(data):
    return keccak.new(data=data, digest_bits=256).digest()
