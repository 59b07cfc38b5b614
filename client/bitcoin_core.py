"""Bitcoin Core's external signer protocol, in which Core runs a command and reads one line of JSON.

Core holds the wallet's lock until the command responds, so this suits only vaults whose rules approve
automatically.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from hashlib import sha256

from . import steps
from .blocking import Request, Vault
from .errors import ApiError, QuorateError, StillWaiting
from .payloads import SignParams
from .responses import Signed

# Bitcoin Core's chain names, mapped to the API's chain names.
CHAINS = {
    "main": "btc",
    "test": "btc-test",
    "testnet4": "btc-test",
    "signet": "btc-test",
    "regtest": "btc-regtest",
}
# The vault's address types, by the prefix of their descriptors.
TYPES = {"wpkh(": "p2wpkh", "tr(": "p2tr", "sh(wpkh(": "p2sh-p2wpkh", "pkh(": "p2pkh"}
# The descriptor of a single address is [fingerprint/84/0/0/0/7]key or [fingerprint/84/0/0]xpub/0/7.
_ADDRESS_DESCRIPTOR = re.compile(r"([a-z(]+)\[([0-9a-f]{8})((?:/\d+)*)\]\w+((?:/\d+)*)\)+(?:#\w+)?")
_WAIT_TIMEOUT_S = 30.0


@dataclass(frozen=True)
class ExternalSigner:
    """A vault as an external signer for Bitcoin Core. `chain` is a key of `CHAINS`.

    `group` is the id of the Signing group that signs. Without it, the oldest does. Most methods are named
    after Core's signer commands, and all raise `QuorateError`.
    """

    vault: Vault
    chain: str = "main"
    group: str = ""

    def fingerprint(self) -> str:
        """Return the BIP 32 fingerprint of the vault's root key."""
        return self.vault.descriptors().both.partition("[")[2][:8]

    def enumerate(self) -> list[dict[str, str]]:
        """Return the list of signing devices, which contains only this vault."""
        return [{"fingerprint": self.fingerprint(), "model": f"quorate {self.vault.name}"}]

    def getdescriptors(self) -> dict[str, list[str]]:
        """Return the receiving and change descriptors of all address types."""
        by_type = [self.vault.descriptors(CHAINS[self.chain], type) for type in TYPES.values()]
        return {
            "receive": [descriptors.receiving for descriptors in by_type],
            "internal": [descriptors.change for descriptors in by_type],
        }

    def displayaddress(self, descriptor: str) -> dict[str, str]:
        """Return the coordinator's address for `descriptor`, which Core compares with its own."""
        matched = _ADDRESS_DESCRIPTOR.fullmatch(descriptor)
        type_prefix, fingerprint, *path = matched.groups() if matched else ("", "", "")
        if type_prefix in TYPES and fingerprint == self.fingerprint():
            index = int("".join(path).rpartition("/")[2])
            address = self.vault.address(CHAINS[self.chain], index, type=TYPES[type_prefix])
            if address.path == f"m{''.join(path)}":
                return {"address": address.address}
        raise QuorateError("This descriptor is not one of the vault's receiving addresses.")

    def signtx(self, psbt: str) -> dict[str, str]:
        """Have the vault sign `psbt` and return the signed PSBT."""
        signed = sign_psbt_fully(
            psbt, lambda unsigned: _wait_or_cancel(self.submit(unsigned, "From Bitcoin Core"))
        )
        return {"psbt": signed.psbt}

    def submit(self, psbt: bytes | str, note: str, *, resume: bool = False) -> Request:
        """Create the Sign request for a PSBT. With `resume`, the same input returns the same request."""

        def sign(group: str = "") -> Request:
            params = SignParams(psbt=psbt, note=note)
            if group:
                params["group"] = group
            if resume:
                params["idempotency_key"] = sha256(f"{(psbt, note)!r}{group}".encode()).hexdigest()
            return self.vault.sign(**params)

        if self.group:
            return sign(self.group)
        try:
            # This also finds a request that was created before the vault had a second Signing group.
            return sign()
        except ApiError as error:
            if error.field != "target_group_id":
                raise
        return sign(self.vault._client.run(steps.oldest_signing_group(self.vault.id)))


def sign_psbt_fully(psbt: bytes | str, sign: Callable[[bytes | str], Request]) -> Signed:
    """Collect all of the vault's signatures for a PSBT, with one request for each signature scheme.

    `sign` submits a PSBT and returns the request once it has succeeded.
    """
    while True:
        (signed,) = sign(psbt).signed
        if not signed.next_scheme:
            return signed
        psbt = signed.psbt


def _wait_or_cancel(request: Request) -> Request:
    """Wait briefly for the signature and return the request. Cancel the request if the wait times out.

    A request that stayed open could be signed later, and would then be paid in addition to whatever Core's
    user sent instead.
    """
    try:
        return request.wait(_WAIT_TIMEOUT_S)
    except StillWaiting:
        try:
            request.cancel()
        except ApiError:
            return request.wait()  # too late to cancel: the nodes are signing it
        raise QuorateError(
            "The payment was cancelled, because it was not approved automatically and Bitcoin Core cannot"
            " wait for manual approval.",
            "Sign a PSBT file with `quorate-bitcoin sign`, or add node rules that approve the payment.",
        ) from None
