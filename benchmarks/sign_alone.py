"""Quorate's signing protocol as an engine for benchmarks/engines.py.

    python -m benchmarks.sign_alone ecdsa|bip340|ed25519 SECONDS

It signs messages one after another with two signers of a 2-of-3 key, in this process. Each signer ends with a
verified signature. The output is one line of JSON. Key generation is not timed.
"""

import json
import sys
import time

from benchmarks.ceremonies import key_gen, sign
from mpc.session import PairSetup
from mpc.signing import SIGN_BIP340, SIGN_ECDSA, SIGN_ED25519, SigningItem
from product import VERSION

PROTOCOLS = {"ecdsa": SIGN_ECDSA, "bip340": SIGN_BIP340, "ed25519": SIGN_ED25519}


def main(scheme: str, limit: float) -> None:
    key = key_gen(2, 3, PairSetup.BASE_OT if scheme == "ecdsa" else PairSetup.NONE)
    # Warm up, because the first signature imports numpy.
    sign(key, PROTOCOLS[scheme], (SigningItem(bytes([1] * 32)),))
    signatures, began, spent = 0, time.monotonic(), time.process_time()
    while time.monotonic() - began < limit:
        signatures += 1
        sign(key, PROTOCOLS[scheme], (SigningItem(signatures.to_bytes(32, "big")),))
    line = {
        "engine": "Quorate's protocol",
        "version": VERSION,
        "scheme": scheme,
        "signatures": signatures,
        "seconds": time.monotonic() - began,
        "processor_seconds": time.process_time() - spent,
    }
    print(json.dumps(line))


if __name__ == "__main__":
    main(sys.argv[1], float(sys.argv[2]))
