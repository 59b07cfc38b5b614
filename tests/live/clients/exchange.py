"""A vault on anvil whose nodes approve only the payments that the stack's API key has signed (R35)."""

from dataclasses import dataclass

from chains.addresses import evm_checksum_address
from client import Vault
from tests.live.chains.ethereum import AnvilChain
from tests.live.differential.anvil import deploy_six_decimal_token
from tests.live.stack import Stack

HOLDERS = ["alice", "bob"]
PAYEE = "0x52908400098527886E0F7030069857D2E4169EE7"
_RULES = """version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["{key}"]
to = ["*"]
per_day = {{ ETH = "1000", USDC = "1000" }}
action = "auto"
"""


@dataclass(frozen=True)
class Exchange:
    stack: Stack
    chain: AnvilChain
    vault: Vault
    xpub: str
    token: bytes

    @classmethod
    def create(cls, stack: Stack, chain: AnvilChain) -> Exchange:
        token = deploy_six_decimal_token(chain, b"Token", b"USDC")
        entry = {"chain": "chain 1", "contract": evm_checksum_address(token), "symbol": "USDC", "decimals": 6}
        id = stack.vault("Treasury")
        stack.api.put(f"/vaults/{id}/policy", {"book": {"tokens": [entry]}})
        stack.api.request(stack.key_gen(id, stack.group(id, HOLDERS, 2))).wait(120)
        stack.save_backups(id, HOLDERS)
        for name in HOLDERS:
            stack.nodes[name].run_command("vault-policy", "confirm", id, "--yes")
        keys = stack.wait_for(lambda: stack.stored_keys("alice"), "the node's key")
        (xpub,) = [key for _, curve, key in keys if curve == "SECP256K1"]
        vault = stack.api.vault(id, xpub=xpub)
        stack.wait_for(lambda: vault.total_balances()[0].block_number is not None, "the first scan")
        return cls(stack, chain, vault, xpub, token)

    @property
    def environment(self) -> dict[str, str]:
        """Return the variables that the manual's examples read."""
        return {
            "QUORATE_URL": self.stack.url,
            "API_SECRET": self.stack.setup["api_secret"],
            "RESPONSE_KEY": self.stack.response_key,
            "VAULT_XPUB": self.xpub,
            "RPC_URL": self.chain.url,
        }

    def require_requester(self, sweeps: str = "") -> None:
        """Write the nodes' rules. `sweeps` is the template of a further rule, for sweeps."""
        values = {"key": self.stack.setup["api_public_key"]}
        for name in HOLDERS:
            draft = self.stack.nodes[name].folder / "policy.new"
            draft.write_text((_RULES + sweeps).format(**values))
            draft.replace(draft.with_suffix(".toml"))

    def approve_everything(self) -> None:
        for name in HOLDERS:
            self.stack.nodes[name].write_policy("auto")

    def deposit_ether(self, address: str, wei: int) -> None:
        self.chain._from_anybody({"to": address, "value": hex(wei)})

    def deposit_tokens(self, address: str, units: int) -> None:
        self.chain.run(self.token, "mint(address,uint256)", int(address, 16), units)

    def token_balance(self, address: str) -> int:
        return self.chain.read(self.token, "balanceOf(address)", int(address, 16))
