"""The Python programs of docs/search.md. A comment after each `print` has its output."""

import re
import subprocess
import sys
from pathlib import Path

from redis import Redis

from common import same

PAGE = Path(__file__).parents[2] / "docs/search.md"
SHOWN_URL = "redis://localhost:6379"


def run_programs(url: str) -> None:
    programs = re.findall(r"^```python\n(.*?)^```", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    same(len(programs), 2)
    for program in programs:
        shown = re.findall(r"print\(.*\)  # (.*)", program)
        assert shown and SHOWN_URL in program
        text = program.replace(SHOWN_URL, url)
        printed = subprocess.check_output([sys.executable, "-"], input=text, text=True)
        same(printed.splitlines(), shown)
    # LangGraph.js defines other indexes under the same names.
    with Redis.from_url(url) as client:
        for name in client.execute_command("FT._LIST"):
            client.execute_command("FT.DROPINDEX", name, "DD")
