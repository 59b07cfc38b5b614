"""How all pages display values: labels, untrusted text, fingerprints and diagrams."""
