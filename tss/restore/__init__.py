"""Recovery after a database restore: requests that the dump lacks are verified and rebuilt from the nodes."""
