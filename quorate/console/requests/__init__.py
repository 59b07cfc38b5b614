"""The pages and forms of TSS requests."""
