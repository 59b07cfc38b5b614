"""Read-only reports on a request: its explanation, timeline, erasure progress and verification documents."""
