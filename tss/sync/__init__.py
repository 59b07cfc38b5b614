"""Node synchronization: wake-ups, pushed events, policy updates, and what nodes have verified or reported."""
