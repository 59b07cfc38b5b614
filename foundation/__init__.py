"""What `vaults`, `tss` and `quorate` build on: database access, the runtime, the audit log and events."""
