"""Tests how the simulator reports and shrinks failures. That takes a bug, so only the copy can."""

import json
import re
import tempfile
from collections.abc import Callable
from subprocess import CompletedProcess

Run = Callable[[str], CompletedProcess[str]]


def each_report_of_a_swarm_belongs_to_one_cause(run: Run) -> None:
    swarm = run("swarm --seeds 0..4 --seconds 1 --bug ack-before-durable --keep-going --json")
    summary = json.loads(swarm.stdout)
    assert (swarm.returncode, summary["seeds"]) == (1, 4), swarm
    seeds = [seed for cause in summary["causes"] for seed in cause["seeds"]]
    assert sorted(seeds) == sorted(int(it) for it in re.findall(r"^seed (\d+): ", swarm.stderr, re.MULTILINE)), swarm
    first = summary["causes"][0]
    assert first["count"] > 1, swarm
    again = run(first["reproduce"].removeprefix("sim/mutants.py play "))
    assert first["what"] in again.stdout, again.args


def a_bound_has_its_own_exit_code(run: Run) -> None:
    swarm = run("swarm --seeds 0..40 --seconds 1 --bug no-indirect-probe --json")
    assert (swarm.returncode, json.loads(swarm.stdout)["violation"]["kind"]) == (3, "bound"), swarm


def each_failed_start_has_its_command(run: Run) -> None:
    starts = run("starts --seeds 0..40 --bug founds-without-order --keep-going")
    count = starts.stdout.count("--trace --bug FoundsWithoutOrder")
    assert count > 1 and starts.stdout.endswith(f"40 seeds, {count} with a violation\n"), starts
    assert starts.returncode == 1, starts


def digests_that_differ_are_explained_by_a_key(run: Run) -> None:
    replay = run("replay scenarios/planted/expire_by_own_clock.scn --story --bug expire-by-own-clock")
    assert re.search(r"state differs.*, key .* on n.*, but ", replay.stdout), replay


def a_small_world_shrinks_its_failure(run: Run) -> None:
    search = "small raft --seeds 0..1000 --bug no-commit-wait"
    story, again = (run(search).stdout.partition("found after")[0].strip() for _ in range(2))
    assert story.splitlines()[-1].startswith("VIOLATION NoStaleRead"), f"{search}\n{story}"
    assert len(story.splitlines()) < 100 and story == again, f"{search}\n{story}"


def a_failing_seed_shrinks_to_a_few_lines(run: Run) -> None:
    swarm = json.loads(run("swarm --seeds 0..20 --jobs 1 --json --bug life-reused").stdout)
    cause = swarm["causes"][0]
    with tempfile.NamedTemporaryFile("r", suffix=".scn") as file:
        shrink = run(f"shrink --seed {cause['seeds'][0]} --events 600000 --bug life-reused --out {file.name}")
        lines = [line for line in file if not line.startswith("#")]
        assert shrink.returncode == 0 and len(lines) <= 10, (shrink, lines)
        assert f"FAILED {cause['checker']}" in run(f"replay {file.name} --bug life-reused").stdout, (shrink, lines)
        assert run(f"replay {file.name}").returncode == 0, (shrink, lines)


def check(run: Run) -> None:
    each_report_of_a_swarm_belongs_to_one_cause(run)
    a_bound_has_its_own_exit_code(run)
    each_failed_start_has_its_command(run)
    digests_that_differ_are_explained_by_a_key(run)
    a_small_world_shrinks_its_failure(run)
    a_failing_seed_shrinks_to_a_few_lines(run)
    print("the simulator reports and shrinks their failures")
