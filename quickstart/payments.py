"""The demo's two example payments: one that a node's rule allows, and one that exceeds the rule's limit."""

from chains.decoders.ethereum import EvmTransaction
from chains.decoders.registry import decode_effects
from client import Quorate
from mpc.message_hash import hash_message
from quickstart.errors import DemoFailed
from quickstart.output import DemoOutput
from quickstart.state_file import DemoStateFile
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken
from wire.summaries.effects import summarize_effects

PATH = "m/44/60/0/0/0"
PAID, REFUSED = 12_500, 25_000
# A request in one of these states is submitted again, because a user's experiments may have ended it.
RETRY_STATES = ("Rejected", "Expired", "Cancelled", "Unsatisfiable")
# Without a limit, a request that always fails at once would be repeated for ever.
_MAX_TRIES = 100
_ETHEREUM, _USDC_DECIMALS = "chain 1", 6
_USDC = bytes.fromhex("a0b86991c6218b36c1d19d4a2e9eb0ce3606eb48")
# An example address from EIP-55. The demo signs these transactions but never broadcasts them.
_PAYROLL = bytes.fromhex("52908400098527886e0f7030069857d2e4169ee7")
# The address book in the vault's policy, which names the recipient and the token.
ADDRESS_BOOK = AddressBook(
    (NamedRecipient("payroll", _ETHEREUM, "0x52908400098527886E0F7030069857D2E4169EE7"),),
    (NamedToken(_ETHEREUM, "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48", "USDC", _USDC_DECIMALS),),
)
# The node rule that replaces the default rule, which signs everything.
_RULE = """
[[rule]]
types = ["Sign"]
vaults = ["VAULT_ID"]
requesters = ["*"]
to = ["payroll"]
most = {{ USDC = "20000", ETH = "0.01" }}
per_day = {{ USDC = "100000", ETH = "0.1" }}
action = "{action}"
"""


def build_transaction(usdc: int, nonce: int) -> bytes:
    """Return an unsigned EIP-1559 transaction that pays `usdc` whole USDC to the payroll address."""
    amount = usdc * 10**_USDC_DECIMALS
    transfer = hash_message("keccak256", b"transfer(address,uint256)")[:4]
    return EvmTransaction(
        type=2,
        chain_id=1,
        nonce=nonce,
        tip=10**9,
        gas_price=40 * 10**9,
        gas=100_000,
        to=_USDC,
        value=0,
        data=transfer + _PAYROLL.rjust(32, b"\0") + amount.to_bytes(32),
    ).encode()


class ExamplePayments:
    """The two payments as Sign requests, which need no chain. `allowed` selects the one within the limit."""

    _rule = _RULE
    refused_amount = f"{REFUSED:,} USDC"

    def __init__(self, api: Quorate, record: DemoStateFile, output: DemoOutput) -> None:
        self._api, self._output = api, output
        self.rule = self._rule.replace("VAULT_ID", record.data["vault_id"])
        self._vault_path, self._group_id = (
            f"/vaults/{record.data['vault_id']}",
            record.data["signing_group_id"],
        )

    def prepare(self) -> None:
        """Provide the funds for the payments. Transactions that are only signed need none."""

    def describe(self, *, allowed: bool) -> str:
        effects = decode_effects("ecdsa", "keccak256", _example_transaction(allowed=allowed))
        payment = summarize_effects([effects[:1]], ADDRESS_BOOK)  # The second effect is the fee.
        return f"Sign: {payment.removesuffix('.')}"

    def submit(self, *, allowed: bool) -> str:
        """Request a payment, and return the ID of its Sign request.

        The idempotency key makes an interrupted demo continue with the same request, unless that has failed.
        """
        payload = {"as": "evm", "data": _example_transaction(allowed=allowed).hex(), "path": PATH}
        body = {
            "type": "Sign",
            "target_group_id": self._group_id,
            "description": "Salaries",
            "sign": {"scheme": "ecdsa", "payloads": [payload]},
        }
        path = f"{self._vault_path}/requests"
        for number in range(_MAX_TRIES):
            key = f"quickstart-{self._group_id}-{PAID if allowed else REFUSED}-{number}"
            request_id: str = self._api.post(path, body, idempotency_key=key)["tss_request_id"]
            if not self._api.get(f"/requests/{request_id}")["status"].endswith("Failed"):
                return request_id
        raise DemoFailed(f"The example payment has failed {_MAX_TRIES} times.")

    def report(self, request_id: str) -> None:
        """Print the outcome of the allowed payment, whose Sign request has succeeded."""
        self._output.detail("  The rules of alice's node allow payments of up to 20,000 USDC to payroll.")


def _example_transaction(*, allowed: bool) -> bytes:
    return build_transaction(PAID, 0) if allowed else build_transaction(REFUSED, 1)
