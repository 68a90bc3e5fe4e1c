"""The parts of `sim/mutants.py`."""
