"""The generator of the TypeScript client's types, from the OpenAPI document.

`python -m tests.interface.typescript_types --update` rewrites the file.
"""

import json
import os
import sys
import textwrap

import django

from bin._typescript import SOURCE

FILE = SOURCE / "src" / "schema.ts"
COMMAND = "python -m tests.interface.typescript_types --update"
_SCALARS = {"string": "string", "integer": "number", "number": "number", "boolean": "boolean", "null": "null"}


def render(document):
    """Return a type for each schema, and the type `Queries` with the parameters of each GET endpoint."""
    queries = {}
    for path, item in document["paths"].items():
        if parameters := [
            each for each in item.get("get", {}).get("parameters", ()) if each["in"] == "query"
        ]:
            queries[path.removeprefix("/v2")] = {
                "type": "object",
                "properties": {each["name"]: each["schema"] for each in parameters},
                "required": [each["name"] for each in parameters if each["required"]],
            }
    schemas = document["components"]["schemas"] | {
        "Queries": {"type": "object", "properties": queries, "required": list(queries)}
    }
    return f"// Generated from the OpenAPI document by `{COMMAND}`. Do not edit.\n" + "".join(
        f"\n{_comment(schema)}export type {name} = {_type(schema)};\n"
        for name, schema in sorted(schemas.items())
    )


def _comment(schema):
    # An optional field has its description in the alternative that is not null.
    text = schema.get("description") or schema.get("anyOf", [{}])[0].get("description", "")
    lines = textwrap.wrap(text.replace("*/", "* /"), 100)
    return "/** " + "\n * ".join(lines) + " */\n" if lines else ""


def _type(schema):
    match schema:
        case {"$ref": reference}:
            return reference.rpartition("/")[2]
        case {"const": value}:
            return json.dumps(value)
        case {"enum": values}:
            names = [json.dumps(value) for value in values]
            return (" | " if len("".join(names)) < 70 else "\n  | ").join(names)
        case {"properties": properties}:
            required = schema.get("required", ())
            members = "".join(
                f"{_comment(each)}{name if name.isidentifier() else json.dumps(name)}"
                f"{'' if name in required else '?'}: {_type(each)};\n"
                for name, each in properties.items()
            )
            return "{\n" + textwrap.indent(members, "  ") + "}"
        case {"anyOf": options} | {"oneOf": options}:
            return " | ".join(dict.fromkeys(map(_type, options)))
        case {"type": list(types)}:
            return " | ".join(_type(schema | {"type": each}) for each in types)
        case {"type": "array"}:
            return f"Array<{_type(schema.get('items') or {})}>"
        case {"type": "object"}:
            return f"Record<string, {_type(schema.get('additionalProperties'))}>"
        case {"type": scalar}:
            return _SCALARS[scalar]
    return "unknown"


if __name__ == "__main__":
    if sys.argv[1:] != ["--update"]:
        sys.exit(f"Usage: {COMMAND}")
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.base")
    django.setup()
    from config.views import openapi

    FILE.write_text(render(openapi.document()))
