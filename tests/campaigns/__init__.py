"""Long-running fault searches. Each has a command in bin/ and a short version in the test suite."""
