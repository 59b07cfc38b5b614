"""The pages of the audit log, and its events as sentences."""
