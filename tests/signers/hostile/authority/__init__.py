"""The second state machine, which attacks a vault's history: who is Main, which sets live, which policy."""
