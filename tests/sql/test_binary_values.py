"""The binary form of each type is PostgreSQL's, in results and in parameters."""

import pytest
from databases import Database

SAMPLES = {
    "bool": ["t", "f"],
    '"char"': ["", "a"],
    "int2": ["-2"],
    "int4": ["-70000"],
    "int8": ["-5000000000"],
    "oid": ["4294967295"],
    "regtype": ["integer"],
    "float4": ["0.1", "-inf"],
    "float8": ["0.1", "-0"],
    "numeric": ["0", "0.000", "10000", "-12345.678900", "0.00001", "1e40", "NaN"],
    "char(3)": ["é"],
    "name": ["a"],
    "bytea": ["", "\\x00ff"],
    "uuid": ["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"],
    "date": ["1999-12-31", "infinity"],
    "time": ["24:00"],
    "timetz": ["01:02:03.4+05:30"],
    "timestamp": ["0044-03-15 12:00 BC", "-infinity"],
    "timestamptz": ["2024-01-02 03:04:05.678+01"],
    "interval": ["1 mon -2 days 3 us"],
    "inet": ["10.0.0.1/8", "::1"],
    "cidr": ["10/8"],
    "json": ['{"a":  1}'],
    "jsonb": ['{"a":  1.0}'],
    "int4[]": ["{}", "{1,NULL}", "[0:0]={1}"],
    "text[]": ['{"",a}'],
    "int2vector": ["1 2"],
    "varbit": ["", "101000001"],
    "money": ["-1.5"],
    "macaddr": ["08:00:2b:01:02:03"],
    "point": ["(1.5,-2)"],
    "int4range": ["empty", "[1,2]", "(,5)"],
    "numrange": ["(1.5,)"],
    "tsvector": ["", "a b:1,2A"],
    "tsquery": ["a:* & !(b:AB <2> c)"],
    "jsonpath": ["$.a[*] ? (@ > 1)"],
}


@pytest.mark.short
def test_binary_results_and_parameters_agree_with_postgresql(compare):
    def forms(database: Database) -> str:
        lines = []
        with database.connect() as connection:
            run = connection.pgconn.exec_params
            for name, texts in SAMPLES.items():
                for text in texts:
                    sent = run(f"SELECT v, ROW(v) FROM (SELECT '{text}'::{name} AS v) s".encode(), [], result_format=1)
                    assert sent.ntuples == 1, sent.error_message
                    read = run(b"SELECT $1", [sent.get_value(0, 0)], [sent.ftype(0)], [1])
                    assert read.ntuples == 1, read.error_message
                    lines.append(f"{name} {sent.get_value(0, 0)} {sent.get_value(0, 1)} {read.get_value(0, 0)}")
        return "\n".join(lines)

    compare(forms)
