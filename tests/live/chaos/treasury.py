"""A vault with funded accounts, whose nodes approve small payments by rule and ask about others."""

from dataclasses import dataclass
from fractions import Fraction
from pathlib import Path

from chains.addresses import evm_checksum_address
from tests.live.chains.ethereum import AnvilChain
from tests.live.differential.anvil import deploy_six_decimal_token, deploy_source
from tests.live.stack import Stack

HOLDERS = ["alice", "bob", "carol"]
COIN, TOKEN, FEE_TOKEN = "ETH", "USDC", "FEE"
DECIMALS = {COIN: 18, TOKEN: 6, FEE_TOKEN: 6}
# Each account starts with this many whole units of each asset.
FUNDS = 100_000
# Rules approve payments of up to this many whole units.
RULE_LIMIT = 1
OPEN_STATES = ["AwaitingApproval", "Signed", "Broadcast", "Mined"]
_RULES = f"""
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["*"]
to = ["*"]
most = {{{{ {COIN} = "{RULE_LIMIT}.1", {TOKEN} = "{RULE_LIMIT}", {FEE_TOKEN} = "{RULE_LIMIT}" }}}}
per_day = {{{{ {COIN} = "{FUNDS}", {TOKEN} = "{FUNDS}", {FEE_TOKEN} = "{FUNDS}" }}}}
fill_gaps = true
action = "auto"

[[rule]]
types = ["Sign"]
vaults = ["*"]
action = "ask"
"""


@dataclass(frozen=True)
class Treasury:
    """The vault, the tokens' contracts by symbol, and the vault's funded addresses."""

    stack: Stack
    chain: AnvilChain
    vault_id: str
    tokens: dict[str, bytes]
    accounts: list[str]

    @classmethod
    def create(cls, stack: Stack, chain: AnvilChain, accounts: int) -> Treasury:
        tokens = {
            TOKEN: deploy_six_decimal_token(chain, b"Token", TOKEN.encode()),
            FEE_TOKEN: deploy_source(chain, Path(__file__).with_name("FeeToken.sol")),
        }
        network = f"chain {int(chain.ask('eth_chainId'), 16)}"
        entries = [
            {
                "chain": network,
                "contract": evm_checksum_address(token),
                "symbol": name,
                "decimals": DECIMALS[name],
            }
            for name, token in tokens.items()
        ]
        if network != "chain 1":
            # Without this entry, the coin is testETH, which the rules do not allow.
            entries.append({"chain": network, "contract": "", "symbol": COIN, "decimals": DECIMALS[COIN]})
        for name in HOLDERS:
            stack.nodes[name].write_policy("auto", _RULES)
        vault_id = stack.vault("Treasury")
        stack.api.put(f"/vaults/{vault_id}/policy", {"book": {"tokens": entries}})
        key_gen = stack.finished(vault_id, stack.key_gen(vault_id, stack.group(vault_id, HOLDERS, 2)))
        assert key_gen["status"] == "Success", key_gen
        found = stack.api.get(f"/vaults/{vault_id}/addresses", chain="eth", count=accounts)["addresses"]
        addresses = [each["address"] for each in found]
        for address in addresses:
            chain.fund(address, FUNDS)
            for name, token in tokens.items():
                chain.run(token, "mint(address,uint256)", int(address, 16), base_units(FUNDS, name))
        return cls(stack, chain, vault_id, tokens, addresses)

    @property
    def transfers_path(self) -> str:
        return f"/vaults/{self.vault_id}/transfers"

    def balance(self, address: str, asset: str) -> int:
        """Return the chain's balance in base units."""
        if asset == COIN:
            return self.chain.balance(address)
        return self.chain.read(self.tokens[asset], "balanceOf(address)", int(address, 16))

    def nonce(self, address: str, block: str = "latest") -> int:
        """Return the chain's transaction count."""
        return int(self.chain.ask("eth_getTransactionCount", address, block), 16)

    def has_open_transfers(self) -> bool:
        return bool(self.stack.api.get(self.transfers_path, state=OPEN_STATES, limit=1)["data"])

    def list_transfers(self, **filters) -> list[dict]:
        """Return the vault's transfers from all pages of the API."""
        return self.list_all("transfers", **filters)

    def list_all(self, path: str, **filters) -> list[dict]:
        rows = []
        while True:
            page = self.stack.api.get(f"/vaults/{self.vault_id}/{path}", limit=50, **filters)
            rows += page["data"]
            if not page["pagination"]["after"]:
                return rows
            filters["after"] = page["pagination"]["after"]


def base_units(amount: str | int, asset: str) -> int:
    """Convert whole units to base units, exactly and without the product's own parser."""
    units = Fraction(amount) * 10 ** DECIMALS[asset]
    assert units.denominator == 1, amount
    return units.numerator
