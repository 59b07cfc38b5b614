"""The placeholders in the sample rules of policy.toml."""

PLACEHOLDERS = {"VAULT_ID": "6e46d04f-86f5-4b3c-8c5f-0d5f5b6c9a10", "API_PUBLIC_KEY": "5a" * 32}


def fill_placeholders(text: str) -> str:
    for placeholder, value in PLACEHOLDERS.items():
        text = text.replace(placeholder, value)
    return text
