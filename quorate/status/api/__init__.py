"""The /v2 endpoints that give dashboards the health of vaults and the state of nodes."""
