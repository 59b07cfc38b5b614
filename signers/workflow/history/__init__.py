"""The exchange of each vault's history and state with the coordinator and the other nodes."""
