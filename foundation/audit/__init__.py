"""The audit log: a hash chain of security-relevant events, with checkpoints that nodes countersign."""
