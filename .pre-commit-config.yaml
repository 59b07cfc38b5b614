# The fast checks of bin/test, for `pre-commit install`. Run bin/test once first: it creates .venv-dev, so the hooks
# use the versions in requirements/dev.txt.
repos:
  - repo: local
    hooks:
      - id: ruff-check
        name: ruff check
        entry: .venv-dev/bin/ruff check --force-exclude
        language: system
        types: [python]
      - id: ruff-format
        name: ruff format
        entry: .venv-dev/bin/ruff format --force-exclude
        language: system
        types: [python]
      - id: import-rules
        name: import rules
        entry: .venv-dev/bin/lint-imports --no-cache
        language: system
        types: [python]
        pass_filenames: false
