"""A Cobo customer on anvil. Its nodes sign only what the backend's API key has signed (R35)."""

import secrets

from chains.addresses import evm_checksum_address
from tests.live.differential.anvil import deploy_six_decimal_token
from tests.wire.cobo_bodies import output, source

HOLDERS = ("alice", "bob")
_RULE = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\nrequesters = ["{}"]\ncobo_api = true\naction = "auto"\n'


class Customer:
    """A new vault with a wallet. `admin` is the SDK with the key for vaults, and `sdk` the backend's."""

    def __init__(self, stack, chain, admin, sdk):
        self.stack, self.chain, self.sdk = stack, chain, sdk
        self.token = deploy_six_decimal_token(chain, b"Token", b"USDC")
        self.payee = evm_checksum_address(secrets.token_bytes(20))
        self.vault = self._create_vault(admin)
        rule = _RULE.format(sdk.get_api_key_info()["key"])
        for name in HOLDERS:
            draft = stack.nodes[name].folder / "policy.new"
            draft.write_text(
                f'version = 7\n{rule}per_day = {{ ETH = "9", USDC = "90" }}\n{rule}texts_only = true'
            )
            draft.replace(draft.with_suffix(".toml"))
        body = {
            "name": "Hot",
            "wallet_type": "MPC",
            "wallet_subtype": "Org-Controlled",
            "vault_id": self.vault,
        }
        self.wallet = sdk.create_wallet(CreateWalletParams=body)["wallet_id"]
        (made,) = sdk.create_address(self.wallet, CreateAddressRequest={"chain_id": "ETH", "count": 1})
        self.address, self.source = made["address"], source(self.wallet, made["address"])

    def _create_vault(self, admin):
        stack, body = self.stack, {"name": secrets.token_hex(8), "vault_type": "Org-Controlled"}
        vault = admin.create_mpc_vault(CreateMpcVaultRequest=body)["vault_id"]
        token = {
            "chain": "chain 1",
            "contract": evm_checksum_address(self.token),
            "symbol": "USDC",
            "decimals": 6,
        }
        stack.api.put(f"/vaults/{vault}/policy", {"book": {"tokens": [token]}})
        for name in HOLDERS:
            stack.nodes[name].write_policy("auto")
        holders = [{"name": name, "type": "API", "tss_node_id": stack.node_ids[name]} for name in HOLDERS]
        body = {
            "key_share_holder_group_type": "MainGroup",
            "participants": 2,
            "threshold": 2,
            "key_share_holders": holders,
        }
        group = admin.create_key_share_holder_group(vault, CreateKeyShareHolderGroupRequest=body)
        body = {"type": "KeyGen", "target_key_share_holder_group_id": group["key_share_holder_group_id"]}
        id = admin.create_tss_request(vault, CreateTssRequestRequest=body)["tss_request_id"]
        stack.wait_for(lambda: admin.get_tss_request_by_id(vault, id)["status"] == "Success", "the key")
        stack.save_backups(vault, list(HOLDERS))
        for name in HOLDERS:
            stack.nodes[name].run_command("vault-policy", "confirm", vault, "--yes")
        return vault

    def deposit(self, wei):
        payment = {"from": self.chain.ask("eth_accounts")[0], "to": self.address, "value": hex(wei)}
        return self.chain.ask("eth_sendTransaction", payment | {"gas": hex(250_000)})

    def order(self, **fields):
        return {"request_id": secrets.token_hex(8), "source": self.source} | fields

    def pay(self, amount="1", token_id="ETH", **fields):
        body = self.order(token_id=token_id, destination=output(self.payee, amount), **fields)
        return self.sdk.create_transfer_transaction(TransferParams=body)["transaction_id"]

    def wait(self, id, status="Completed"):
        def probe():
            shown = self.sdk.get_transaction_by_id(id)
            assert shown["status"] in (status, "Completed") or "failed_reason" not in shown, shown
            return shown["status"] == status and shown

        return self.stack.wait_for(probe, f"{id} to be {status}")

    def wait_for_completed(self, count):
        def probe():
            page = self.sdk.list_transactions(wallet_ids=self.wallet, statuses="Completed", limit=2)
            return page["pagination"]["total_count"] == count and page["data"]

        return self.stack.wait_for(probe, f"{count} completed transactions", 300)
