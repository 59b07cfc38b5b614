"""The database below the node's tables: SQLite or Postgres, the schema, and encryption at rest."""
