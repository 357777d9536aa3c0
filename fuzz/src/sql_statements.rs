//! SQL statements, one on each line, in a database with two small tables.

use crate::sql_messages::{self, STARTUP, message};

const SCHEMA: &[u8] = br#"
    CREATE TABLE a (i serial PRIMARY KEY, t text UNIQUE, n numeric(6, 2) CHECK (n > 0), j jsonb);
    CREATE TABLE b (i int REFERENCES a ON DELETE CASCADE, d timestamptz, f float8, v int[]);
    CREATE INDEX ON b (i, f DESC);
    INSERT INTO a (t, n, j) VALUES ('x', 1.5, '{"k": [1, null]}'), ('', 9999, '2'), (NULL, NULL, NULL);
    INSERT INTO b VALUES (1, '2024-02-29 12:00', 0.1, '{1,NULL}'), (1, NULL, -3, '{}'), (NULL, 'epoch', NULL, NULL)
"#;

/// Makes the checks of [`sql_messages::run`].
pub fn run(data: &[u8]) {
    sql_messages::run(&connection(data));
}

/// The bytes that a client sends for these lines.
pub fn connection(lines: &[u8]) -> Vec<u8> {
    let texts = [SCHEMA].into_iter().chain(lines.split(|byte| b"\n\0".contains(byte)));
    STARTUP.iter().copied().chain(texts.flat_map(|text| message(b'Q', &[text, b"\0"].concat()))).collect()
}
