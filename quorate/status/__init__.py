"""The health of vaults and the state of nodes, for the console, e-mails and the API for dashboards."""
