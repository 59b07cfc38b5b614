"""The app that settings install by the name `quorate.audit`."""

from foundation.audit.apps import AuditConfig

__all__ = ["AuditConfig"]
