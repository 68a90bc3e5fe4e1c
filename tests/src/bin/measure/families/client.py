"""Sends commands through the Python client, for `measure families`.

Each line of the input is a JSON list of commands, as `POST /command` takes them. For each line,
it prints the seconds of CPU time that the client has needed.
"""

import json
import sys
import time
from urllib.parse import unquote_to_bytes

from driftless import Client


def argument(word: str | dict[str, str]) -> str | bytes:
    return word if isinstance(word, str) else unquote_to_bytes(word["percent"])


with Client(sys.argv[1]) as client:
    for line in sys.stdin:
        commands = [[argument(word) for word in command] for command in json.loads(line)]
        begun = time.process_time()
        for command in commands:
            client.call(*command)
        print(time.process_time() - begun, flush=True)
