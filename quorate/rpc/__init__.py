"""Compatible APIs through which existing blockchain software requests signatures from a vault.

EVM clients use Ethereum's JSON-RPC. Solana signers use the transit API of HashiCorp Vault.
docs/api/wallet-software.md explains both.
"""
