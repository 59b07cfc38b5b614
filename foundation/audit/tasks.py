"""Celery tasks of the audit log."""

from celery import shared_task

from foundation.audit import sequencer, services


@shared_task(name="audit.tasks.append")
def append() -> None:
    """Move the pending events to the hash chain, unless another process is doing that."""
    sequencer.append_pending(wait=False)


@shared_task(name="audit.tasks.checkpoint")
def checkpoint() -> None:
    """Sign a checkpoint over the rows that were written since the last one."""
    services.checkpoint()


@shared_task(name="audit.tasks.prune")
def prune() -> None:
    """Delete old countersignatures that newer ones have superseded."""
    services.prune_countersignatures()
