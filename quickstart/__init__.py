"""The demo, which starts a complete Quorate on loopback, creates a key, and keeps running for experiments."""
