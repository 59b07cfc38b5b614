"""The framework of the /v2 API (authentication, errors, idempotency, pagination), and the vault endpoints."""
