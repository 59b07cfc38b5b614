"""File exports: CSV for accounting and audits, and the files that the verifier checks."""
