"""The tests that run against every kind of job."""
