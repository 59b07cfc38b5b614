"""Celery tasks of the audit log."""

from celery import shared_task

from foundation.audit import sequencer, services


@shared_task(name="audit.tasks.append")
def append_audit_events() -> None:
    """Move the pending audit events to the hash chain, unless another process is doing that."""
    sequencer.append_pending(wait=False)


@shared_task(name="audit.tasks.checkpoint")
def sign_checkpoint() -> None:
    """Sign a checkpoint over the audit events that were written since the last checkpoint."""
    services.checkpoint()


@shared_task(name="audit.tasks.prune")
def prune_countersignatures() -> None:
    """Delete old countersignatures that newer ones have superseded."""
    services.prune_countersignatures()
