"""What API clients ask to have signed: batches, transfers and replacements, and their signatures on it."""
