"""Generated statements have the same outcomes in Lightcone and in PostgreSQL."""

import pytest
from differences import Statement, difference
from generator import FIRST_WIDE_SEED, Generator

STATEMENTS = 300
SEEDS = [pytest.param(seed, marks=[pytest.mark.short] * (seed < 2)) for seed in range(60)]
SEEDS += [pytest.param(FIRST_WIDE_SEED + seed, marks=[pytest.mark.short] * (seed < 1)) for seed in range(40)]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_generated_script_has_the_same_outcomes(reference, database, seed):
    with reference.connect(options="-c jit=off") as one, database.connect() as other:
        for line, text in enumerate(Generator(seed).script(STATEMENTS), 1):
            if found := difference(one, other, Statement(line, text)):
                pytest.fail(f"line {line} of `generator.py {seed} {STATEMENTS}`: {found}", pytrace=False)
