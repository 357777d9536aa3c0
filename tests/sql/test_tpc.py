"""Small runs of TPC-H and TPC-C. `measure_tpc.py` measures large ones."""

from concurrent.futures import ThreadPoolExecutor

import pytest
import tpcc
import tpch
from sessions import AP, EU, US


def test_the_queries_of_tpch_have_the_results_of_postgresql(reference, database):
    tpch.load([reference, database], 0.005)
    with reference.connect() as theirs, database.connect() as ours:
        assert len(tpch.QUERIES) == 22
        for query in tpch.QUERIES:
            assert ours.execute(query).fetchall() == theirs.execute(query).fetchall(), query


@pytest.mark.short
def test_tpcc_stays_consistent(database, tmp_path):
    (company := tpcc.Company(2, items=200, customers=20)).create(database)
    assert company.run(database, tmp_path, 2, clients=4) > 0
    assert tpcc.violations(database) == {}
    with database.connect() as connection:
        connection.execute("UPDATE district SET ytd = ytd + 1 WHERE w = 1 AND d = 1")
    assert set(tpcc.violations(database)) == {1, 9}


def test_tpcc_stays_consistent_with_warehouses_in_three_regions(regional, tmp_path):
    (company := tpcc.Company(3, (US, EU, AP), items=200, customers=20)).create(regional[US])
    with ThreadPoolExecutor() as pool:
        assert all(pool.map(lambda at: company.run(regional[company.regions[at]], tmp_path, 8, 2, at), range(3)))
    assert tpcc.violations(regional[EU]) == {}
