"""The /v2 API for TSS requests (Cobo-compatible and native), groups, addresses, backups and policies."""
