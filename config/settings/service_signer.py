"""Settings for the service signer: a node with its own process, database and key.

It shares none of them with the coordinator. These environment variables are read:

* SERVICE_SIGNER_DATABASE_URL, which may instead come from the file that NAME_FILE points to.
* SERVICE_SIGNER_STATE: the folder (mode 700) that contains policy.toml.
* SERVICE_SIGNER_KEY_FILE (mode 600), or SERVICE_SIGNER_KEY_COMMAND, which takes precedence.

Set the node up once, and then run its `enrol` and `pin` commands:

    python -m signers --state ... --key-file ... --database ... init --kind service
"""

from config.database import direct_connection_url, postgres_settings
from config.environment import read_text, require_text

_NAME = "SERVICE_SIGNER_DATABASE_URL"
SERVICE_SIGNER_DATABASE_URL = direct_connection_url(postgres_settings(require_text(_NAME), _NAME))
SERVICE_SIGNER_STATE = require_text("SERVICE_SIGNER_STATE")
SERVICE_SIGNER_KEY_COMMAND = read_text("SERVICE_SIGNER_KEY_COMMAND")
SERVICE_SIGNER_KEY_FILE = "" if SERVICE_SIGNER_KEY_COMMAND else require_text("SERVICE_SIGNER_KEY_FILE")
