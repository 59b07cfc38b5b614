"""Environment variables with which the production settings load."""

VALID_ENVIRONMENT = {
    "DJANGO_SETTINGS_MODULE": "config.settings.production",
    "SECRET_KEY": "0123456789abcdefghijklmnopqrstuvwxyz" * 2,
    "DATABASE_URL": "postgresql://quorate@db.example/quorate",
    "REDIS_URL": "rediss://redis.example",
    "ALLOWED_HOSTS": "quorate.example",
    "RESPONSE_SIGNING_KEY": "ab" * 32,
}
