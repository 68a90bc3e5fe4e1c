"""Values as `POST /put` stores them, and strings as `POST /command` carries them."""

import json
from binascii import a2b_qp
from typing import Any, NoReturn
from urllib.parse import quote

#: An argument of a command.
Word = str | bytes | int | float


def encode_value(value: object) -> str:
    """Returns JSON, but a string without quotes unless it would then be read as JSON."""
    if isinstance(value, str) and decode_value(value) == value:
        return value
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))


def decode_value(text: str) -> Any:
    try:
        return json.loads(text, parse_constant=_reject)
    except (ValueError, RecursionError):
        return text


def to_bytes(text: str) -> bytes:
    """Surrogates stand for bytes that are not UTF-8, as in Python's file names."""
    if not isinstance(text, str):
        raise TypeError(f"expected str, not {type(text).__name__}")
    return text.encode(errors="surrogateescape")


def encode_word(word: Word) -> str | dict[str, str]:
    if isinstance(word, int | float):
        return str(word)
    raw = word if isinstance(word, bytes) else to_bytes(word)
    try:
        return raw.decode()
    except UnicodeDecodeError:
        return {"percent": quote(raw)}


def decode_word(word: str | dict[str, str]) -> str:
    if isinstance(word, str):
        return word
    # Quoted-printable has the same escapes. urllib would loop over them in Python.
    quoted = word["percent"].replace("=", "%3D").replace("%", "=")
    return a2b_qp(quoted).decode(errors="surrogateescape")


def _reject(constant: str) -> NoReturn:
    raise ValueError(f"{constant} is not JSON")
