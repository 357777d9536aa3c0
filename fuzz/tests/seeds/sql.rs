//! SQL statements, and connections in PostgreSQL's protocol.

use std::time::Duration;

use lc_fuzz::sql_literals;
use lc_fuzz::sql_messages::{STARTUP, errors, message};
use lc_fuzz::sql_statements::connection;

use crate::Seed;

const STATEMENTS: &[(&str, &[&str])] = &[
    (
        "queries",
        &[
            "SELECT a.t, count(*), sum(n) FILTER (WHERE f < 1) FROM a LEFT JOIN b USING (i) GROUP BY 1 HAVING max(i) > 0",
            "SELECT DISTINCT ON (i) i, avg(f) OVER (PARTITION BY i ORDER BY d ROWS 1 PRECEDING) FROM b ORDER BY i LIMIT 2",
            "WITH RECURSIVE r (k) AS (VALUES (1) UNION SELECT k + 1 FROM r WHERE k < 5) TABLE r EXCEPT SELECT i FROM a",
            "SELECT (SELECT t FROM a WHERE a.i = u), i IN (SELECT i FROM a) FROM b, LATERAL unnest(v) u",
            "EXPLAIN SELECT * FROM a WHERE i BETWEEN 1 AND 2 AND NOT EXISTS (SELECT FROM b WHERE b.i = a.i)",
        ],
    ),
    (
        "values",
        &[
            "SELECT n / 7, round(n ^ 2, -1), i << 3, CASE WHEN t ~ '^x+' THEN lpad(t, 4, '-') ELSE substr(t, 2) END FROM a",
            "SELECT d + '1 mon 2:03', date_trunc('week', d AT TIME ZONE 'Asia/Tokyo'), to_char(d, 'YYYY-MM'), v[1:2] FROM b",
            "SELECT j #> '{k,0}', j @> '2', j || to_jsonb(t), format('%L', t) LIKE '_x%', (i, n) < (2, 3) FROM a",
            "SELECT '::1/64'::inet, 'ab'::bytea, '1e3'::float4::int2, 'P1Y2D'::interval * 1.5, 2 = ANY(ARRAY[1, 2] || 3)",
        ],
    ),
    (
        "writes",
        &[
            "BEGIN ISOLATION LEVEL REPEATABLE READ",
            "INSERT INTO a (t) VALUES ('x'), ('y') ON CONFLICT (t) DO UPDATE SET n = excluded.i RETURNING *",
            "SAVEPOINT s",
            "UPDATE b SET f = n FROM a WHERE a.i = b.i",
            "DELETE FROM a WHERE i IN (SELECT i FROM a FOR UPDATE SKIP LOCKED)",
            "ROLLBACK TO s",
            "COMMIT",
        ],
    ),
    (
        "schema",
        &[
            "CREATE TYPE e AS ENUM ('p', 'q')",
            "ALTER TABLE a ADD c e NOT NULL DEFAULT 'p', ALTER n TYPE int USING n + 1, DROP j",
            "CREATE UNIQUE INDEX x ON a (lower(t)) WHERE n > 1",
            "CREATE VIEW w AS SELECT i, c FROM a",
            "ALTER TABLE a RENAME t TO u",
            "SELECT pg_get_indexdef(indexrelid), pg_get_viewdef('w') FROM pg_index WHERE indrelid = 'a'::regclass",
            "TRUNCATE a RESTART IDENTITY CASCADE",
            "DROP TABLE a CASCADE",
        ],
    ),
    (
        "session",
        &[
            "SET TIME ZONE 'Europe/Berlin'",
            "PREPARE p (int) AS SELECT pg_advisory_lock($1), nextval('a_i_seq')",
            "EXECUTE p (1)",
            "DECLARE c CURSOR WITH HOLD FOR SELECT * FROM b",
            "FETCH 2 FROM c",
            "COPY b TO STDOUT (FORMAT csv, HEADER)",
            "DISCARD ALL",
        ],
    ),
];

/// Each message is its type and its body, without the length.
const MESSAGES: &[(&str, &[&[u8]])] = &[
    (
        "portal",
        &[
            b"Ps\0SELECT generate_series(1, $1), $2::text\0\0\x01\0\0\0\x17",
            b"DSs\0",
            b"Bp\0s\0\0\0\0\x02\0\0\0\x013\xff\xff\xff\xff\0\0",
            b"DPp\0",
            b"Ep\0\0\0\0\x02",
            b"H",
            b"Ep\0\0\0\0\0",
            b"CSs\0",
            b"S",
            b"X",
        ],
    ),
    (
        "numeric",
        &[
            b"P\0SELECT $1, $1::text\0\0\x01\0\0\x06\xa4",
            b"B\0\0\0\x01\0\x01\0\x01\0\0\0\x0a\0\x01\0\0\0\0\0\x02\0\x07\0\x01\0\x01",
            b"E\0\0\0\0\0",
            b"S",
        ],
    ),
    (
        "array",
        &[
            b"P\0SELECT $1::bool[]\0\0\0",
            b"B\0\0\0\x01\0\x01\0\x01\0\0\0\x19\0\0\0\x01\0\0\0\0\0\0\0\x10\0\0\0\x01\0\0\0\x01\0\0\0\x01\x01\0\0",
            b"E\0\0\0\0\0",
            b"S",
        ],
    ),
    (
        "copy",
        &[
            b"QCREATE TABLE t (i int2, t text); COPY t FROM STDIN\0",
            b"d1\ta\\n\n2\t",
            b"d\\N\n",
            b"c",
            b"QCOPY t FROM STDIN CSV\0",
            b"d3,\"a,b\"\n",
            b"c",
            b"QCOPY t (i) FROM STDIN BINARY\0",
            b"dPGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x01\0\0\0\x02\0\x04\xff\xff",
            b"c",
        ],
    ),
];

const TLS_REQUEST: &[u8] = b"\0\0\0\x08\x04\xd2\x16\x2f";
const CANCEL_REQUEST: &[u8] = b"\0\0\0\x10\x04\xd2\x16\x2e\0\0\0\x01\0\0\0\x02";

pub fn seeds() -> Vec<Seed> {
    let mut seeds = vec![
        ("sql_messages", "tls", [TLS_REQUEST, STARTUP].concat()),
        ("sql_messages", "cancel", CANCEL_REQUEST.to_vec()),
    ];
    for &(name, messages) in MESSAGES {
        let framed = messages.iter().flat_map(|bytes| message(bytes[0], &bytes[1..]));
        seeds.push(("sql_messages", name, STARTUP.iter().copied().chain(framed).collect()));
    }
    seeds.extend(STATEMENTS.iter().map(|&(name, lines)| ("sql_statements", name, lines.join("\n").into_bytes())));
    for ((name, _, text), choice) in sql_literals::PARSERS.iter().zip(0..) {
        seeds.push(("sql_literals", name, [&[choice], text.as_bytes()].concat()));
    }
    seeds
}

#[test]
fn the_sql_seeds_run_without_errors() {
    for (target, name, bytes) in seeds() {
        let bytes = match target {
            "sql_statements" => connection(&bytes),
            "sql_literals" => sql_literals::connection(&bytes),
            _ => bytes,
        };
        let mut errors = errors(&bytes, Duration::MAX);
        errors.retain(|error| !error.contains("\0C08006"));
        assert!(errors.is_empty(), "{name}: {errors:?}");
    }
    assert!(errors(&connection(b"SELECT i / 0 FROM a"), Duration::MAX)[0].contains("\0C22012"));
}

#[test]
fn an_endless_statement_ends_with_its_session() {
    lc_fuzz::sql_statements::run(b"WITH RECURSIVE r AS (SELECT 1 UNION ALL TABLE r) SELECT count(*) FROM r");
}
