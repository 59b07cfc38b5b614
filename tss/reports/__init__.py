"""Read-only reports on a request: explanation, timeline, review flags, erasure and verification documents."""
