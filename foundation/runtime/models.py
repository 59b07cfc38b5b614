"""Abstract models that several apps share."""

from django.db import models


class Leased(models.Model):
    """The columns of a lease: its renewable expiry and its fencing token (`foundation.runtime.leases`)."""

    leased_until = models.DateTimeField(null=True, blank=True)
    fence = models.PositiveIntegerField(default=0)

    class Meta:
        abstract = True


class VaultLimited(models.Model):
    """The columns that limit a right to some vaults (`vaults.limits`). If both are empty, it covers all."""

    # No vault can have this label, so a right that names only it covers no vault.
    NO_VAULT = "none"

    vault_ids = models.JSONField(default=list, db_default=[], blank=True)
    vault_labels = models.JSONField(default=list, db_default=[], blank=True)

    class Meta:
        abstract = True

    @property
    def is_limited(self) -> bool:
        return bool(self.vault_ids or self.vault_labels)
