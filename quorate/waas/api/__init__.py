"""The wallet API under /api/v0, which is compatible with Dynamic's clients."""
