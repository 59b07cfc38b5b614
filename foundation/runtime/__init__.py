"""Process infrastructure of the coordinator: long polls, wake-ups, the job runner and rate limits."""
