"""Plays scrapes of real nodes to the shipped alert rules, at any pace, with promtool."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

import yaml

from programs import PACKAGING, run

RULES = PACKAGING / "alerts.yaml"
SCRAPE_EVERY_S = 30
# These describe the machine that runs the test.
OF_THE_MACHINE = {"driftless_disk_free_bytes", "driftless_fsync_seconds_bucket"}

# The value of each series of one node.
Samples = dict[str, float]
# The samples of each target by its name. They are empty if it does not answer.
Scrape = Mapping[str, Samples]


def parse(page: str) -> Samples:
    """The samples in a page of metrics that the rules use."""
    used = set(re.findall(r"\w+", RULES.read_text())) - OF_THE_MACHINE
    lines = (line.rpartition(" ") for line in page.splitlines() if not line.startswith("#"))
    return {series: float(value) for series, _, value in lines if series.split("{")[0] in used}


@dataclass
class Phase:
    """A time in which each scrape has the same result."""

    scrape: Scrape
    minutes: float

    def having(self, samples: Samples) -> "Phase":
        """The same phase, in which each target that answers has these samples too."""
        scrape = {name: own and own | samples for name, own in self.scrape.items()}
        return Phase(scrape, self.minutes)


def expect_alerts(story: str, phases: Sequence[Phase], alerts: set[str], folder: Path) -> None:
    """Fails unless exactly these alerts fire at some time in the phases."""
    scrapes = [
        _with_target_labels(phase.scrape)
        for phase in phases
        for _ in range(round(phase.minutes * 60 / SCRAPE_EVERY_S))
    ]
    interval, end = f"{SCRAPE_EVERY_S}s", f"{(len(scrapes) - 1) * SCRAPE_EVERY_S}s"
    fired = {
        "expr": f'group by (alertname) (count_over_time(ALERTS{{alertstate="firing"}}[{end}]))',
        "eval_time": end,
        "exp_samples": [{"labels": f'{{alertname="Driftless{it}"}}', "value": 1} for it in alerts],
    }
    series = [
        {"series": name, "values": _values([scrape.get(name) for scrape in scrapes])}
        for name in set().union(*scrapes)
    ]
    test = {"interval": interval, "input_series": series, "promql_expr_test": [fired]}
    suite = {"rule_files": [str(RULES)], "evaluation_interval": interval, "tests": [test]}
    file = folder / f"{story}.yaml"
    file.write_text(yaml.safe_dump(suite))
    run("promtool", "test", "rules", file)


def _with_target_labels(scrape: Scrape) -> Samples:
    labelled = {}
    for instance, samples in scrape.items():
        for series, value in (samples | {"up": float(bool(samples))}).items():
            name, _, labels = series.removesuffix("}").partition("{")
            labelled[f'{name}{{job="driftless",instance="{instance}",{labels}}}'] = value
    return labelled


def _values(values: Sequence[float | None]) -> str:
    """A series in the notation of promtool. Prometheus marks a missing sample as stale."""
    words = []
    for value, same in groupby(values):
        count = len(list(same))
        words += ["stale"] * count if value is None else [f"{value:f}+0x{count - 1}"]
    return " ".join(words)
