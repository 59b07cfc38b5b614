"""The service signer's variables: a node with its own process, database and key, never the coordinator's.

Environment: SERVICE_SIGNER_DATABASE_URL, SERVICE_SIGNER_STATE (folder, mode 700: policy.toml),
SERVICE_SIGNER_KEY_FILE (mode 600) or SERVICE_SIGNER_KEY_COMMAND, which comes first; the address may stand in
a file (NAME_FILE). Set up once with
`python -m signers --state ... --key-file ... --database ... init --kind service`, then `enrol` and `pin`.
"""

from config.database import one_session, postgres
from config.environment import required, text

_NAME = "SERVICE_SIGNER_DATABASE_URL"
SERVICE_SIGNER_DATABASE_URL = one_session(postgres(required(_NAME), _NAME))
SERVICE_SIGNER_STATE = required("SERVICE_SIGNER_STATE")
SERVICE_SIGNER_KEY_COMMAND = text("SERVICE_SIGNER_KEY_COMMAND")
SERVICE_SIGNER_KEY_FILE = "" if SERVICE_SIGNER_KEY_COMMAND else required("SERVICE_SIGNER_KEY_FILE")

# A Celery worker with these settings becomes the node before it looks for a broker; a beat rings for nothing.
CELERY_IMPORTS = ("quorate.service_signer",)
CELERY_BROKER_URL = "memory://"
CELERY_BEAT_SCHEDULER = "celery.beat:Scheduler"  # keeps no file
