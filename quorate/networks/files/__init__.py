"""The readers of the CSV files that people upload."""
