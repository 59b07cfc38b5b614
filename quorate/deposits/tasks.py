"""The registration of the deposit scan, which `rpc.tasks.sweep` runs. Celery imports this module by name."""

from quorate.deposits.evm.worker import JOB

__all__ = ["JOB"]
