"""The names of the signature schemes, as Sign requests spell them."""

ECDSA, BIP340, ED25519 = "ecdsa", "bip340", "ed25519"
# Ed25519 with the rule by which Cobo's wallets derive child keys (`mpc.xpub`).
ED25519_COBO = "ed25519-cobo"
