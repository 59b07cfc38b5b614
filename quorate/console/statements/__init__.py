"""The statement of a vault as a page and as a CSV file, and the upload of daily rates."""
