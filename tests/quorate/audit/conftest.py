"""Fixtures that the audit tests share with other folders."""

from tests.config.conftest import look_each_time
from tests.tss.conftest import site
from tests.vaults.conftest import tenant

__all__ = ["look_each_time", "site", "tenant"]
