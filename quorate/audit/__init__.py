"""The documented path of the audit log's models, whose app is `foundation.audit`."""
