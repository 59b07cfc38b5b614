# The manual as a searchable site. bin/test builds it with --strict; `.venv-dev/bin/mkdocs serve` shows it.
site_name: Quorate
site_description: Self-hosted threshold signatures
site_dir: var/manual

theme:
  name: readthedocs
  # The highlighter would replace the text of Mermaid blocks.
  highlightjs: false

plugins:
  - search

markdown_extensions:
  - toc:
      permalink: true

extra_css:
  - assets/manual.css
extra_javascript:
  - assets/diagrams.js

# --strict turns these warnings into errors.
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Overview: index.md
  - Tutorial: tutorial.md
  - Concepts: concepts.md
  - Questions: faq.md
  - Running a coordinator:
      - operators/install.md
      - operators/containers.md
      - operators/members.md
      - operators/many-vaults.md
      - operators/approvers.md
      - operators/network.md
      - operators/high-availability.md
      - operators/providers.md
      - operators/wallet-signer.md
      - operators/upgrading.md
  - Runbooks:
      - operators/incidents.md
      - operators/alerts.md
      - operators/replacing-a-node.md
      - operators/restore.md
  - Using the web console:
      - console/setup.md
      - console/paying.md
      - console/statements.md
  - Holding a key share:
      - holders/setup.md
      - holders/approving.md
      - holders/backups.md
      - holders/changing-shares.md
      - holders/server.md
      - holders/troubleshooting.md
      - holders/disaster-recovery.md
  - Using the API:
      - api/key-requests.md
      - api/clients.md
      - api/transfers.md
      - api/deposits.md
      - api/wallet-software.md
      - api/wallets.md
      - api/wallet-reference.md
      - api/moving-from-cobo.md
      - api/webhooks.md
  - Reference:
      - reference/policy.md
      - reference/vault-policy.md
      - reference/rest-api.md
      - reference/signing.md
      - reference/decoding.md
      - reference/vertex-api.md
      - reference/events-and-tasks.md
      - reference/csv-files.md
      - reference/settings.md
      - reference/limits.md
      - reference/platforms.md
      - reference/security.md
      - reference/tested.md
      - reference/public-interface.md
  - Specification for auditors:
      - specification/reviewing.md
      - specification/trust-rules.md
      - specification/authority.md
      - specification/protocol.md
      - specification/cryptography.md
      - specification/vault-history.md
      - specification/model.md
  - Development:
      - development/runserver.md
      - development/architecture.md
      - development/decisions.md
      - development/testing.md
