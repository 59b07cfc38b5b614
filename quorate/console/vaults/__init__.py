"""The pages and forms of vaults: their groups, key shares, policy and health."""
