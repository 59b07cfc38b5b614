"""The abstract model for rows that only one worker at a time may process."""

from django.db import models


class Leased(models.Model):
    """The columns of a lease: its renewable expiry and its fencing token (`foundation.runtime.leases`)."""

    leased_until = models.DateTimeField(null=True, blank=True)
    fence = models.PositiveIntegerField(default=0)

    class Meta:
        abstract = True
