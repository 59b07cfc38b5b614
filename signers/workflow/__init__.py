"""The node's workflow for vaults: it decides on requests, runs ceremonies, signs, and manages share sets."""
