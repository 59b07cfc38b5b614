"""Fixtures that the audit tests share with other folders."""

from tests.config.conftest import uncached_readiness
from tests.tss.conftest import coordinator
from tests.vaults.conftest import tenant

__all__ = ["coordinator", "tenant", "uncached_readiness"]
