"""SDK scenario: a new vault from KeyGen to Recovery, with no step outside the SDK."""

from tests.sdk.client import SdkScenario


class NewVault(SdkScenario):
    """Every group after the first has a node that holds no share of the key yet. bob is not needed."""

    def run(self) -> None:
        vault_id = self.vault("new vault", "vault")
        main = self.group(vault_id, ["alice", "carol"], 2, "main")
        self.request(vault_id, "KeyGen", main, "key_gen")
        signing = self.group(vault_id, ["alice", "service"], 2, "signing", "SigningGroup")
        self.request(vault_id, "KeyGenFromKeyGroup", signing, "signing_key", main)
        recovery = self.group(vault_id, ["service", "erin"], 2, "recovery", "RecoveryGroup")
        self.request(vault_id, "KeyGenFromKeyGroup", recovery, "recovery_key", main)
        new_main = self.group(vault_id, ["alice", "dave"], 2, "new_main")
        self.request(vault_id, "Recovery", new_main, "recovered", recovery)
        self.keep("vault_at_the_end", self.mpc.get_mpc_vault_by_id(vault_id))
