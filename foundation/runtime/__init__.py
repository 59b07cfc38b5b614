"""Process infrastructure of the coordinator: long polls, wake-ups, the task queue, leases and rate limits."""
