"""SDK scenario: from KeyGen to Recovery with nodes that join along the way, using only Cobo's API."""

from tests.sdk.client import SdkScenario


class Introduce(SdkScenario):
    """alice, bob and carol make the key; frank and gina join it."""

    def run(self) -> None:
        vault_id = self.vault("Introduced", "vault")
        main = self.group(vault_id, ["alice", "bob", "carol"], 2, "main")
        self.request(vault_id, "KeyGen", main, "key_gen")
        signing = self.group(vault_id, ["carol", "frank"], 2, "signing", "SigningGroup")
        self.request(vault_id, "KeyGenFromKeyGroup", signing, "signing_key", main)
        recovery = self.group(vault_id, ["alice", "frank", "gina"], 2, "recovery", "RecoveryGroup")
        self.request(vault_id, "KeyGenFromKeyGroup", recovery, "recovery_key", main)
        new_main = self.group(vault_id, ["bob", "frank", "gina"], 2, "new_main")
        self.request(vault_id, "Recovery", new_main, "recovered", recovery)
        self.keep("vault_at_the_end", self.mpc.get_mpc_vault_by_id(vault_id))
