"""The locked version of anvil for the demo's local chain, and its installer."""
