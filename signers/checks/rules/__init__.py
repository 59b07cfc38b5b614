"""The holder's local rules in policy.toml, and how a request is matched against them."""
