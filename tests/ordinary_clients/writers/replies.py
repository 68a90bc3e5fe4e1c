"""How the two Python programs print a reply."""

import json


def show(reply: object) -> None:
    print(json.dumps(reply, default=describe), flush=True)


def describe(value: object) -> object:
    if isinstance(value, Exception):
        return {"error": f"{type(value).__name__}: {value}"}
    if isinstance(value, bytes):
        return value.decode(errors="replace")
    return repr(value)
