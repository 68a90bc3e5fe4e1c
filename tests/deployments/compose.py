"""The containers of the Compose file."""

import json
import os
import shutil
from pathlib import Path
from typing import Any

from containers import Container, new_addresses
from programs import PACKAGING, expect, run


def services(secrets: dict[str, str]) -> dict[str, Any]:
    """What `docker-compose config` makes of the file, given these variables."""
    program = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
    files: list[str | Path] = ["--file", PACKAGING / "compose.yaml", "--env-file", os.devnull]
    variables = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ}
    config = run(*program, *files, "config", "--format=json", variables=variables | secrets)
    found: dict[str, Any] = json.loads(config)["services"]
    builds = [service["build"] for service in found.values() if "build" in service]
    dockerfiles = [Path(build["context"], build["dockerfile"]) for build in builds]
    expect(dockerfiles == [PACKAGING / "Dockerfile"], f"Compose builds {dockerfiles}")
    return found


def containers(secrets: dict[str, str], volumes: Path) -> list[Container]:
    found = services(secrets)
    return [
        Container(
            name,
            address,
            service["environment"],
            {it["target"]: volumes / name / it["target"].lstrip("/") for it in service["volumes"]},
        )
        for (name, service), address in zip(found.items(), new_addresses(len(found)))
    ]
