"""Re-exports the `tenant` fixture of the vault tests for the benchmark tests."""

from tests.vaults.conftest import tenant

__all__ = ["tenant"]
