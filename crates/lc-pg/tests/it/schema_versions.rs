//! A version of the schema is made from an earlier one and the changed descriptors.

use lc_env::{RealClock, RealRandom};
use lc_pg::MemoryServer;
use lc_sql_txn::{At, Change, Format, MemoryStorage, Partition, Storage, StorageId, Write};
use lc_sql_types::FIRST_USER_OID;
use serde_json::{Value, json};

use crate::connection::Connection;

fn new_server() -> (MemoryServer, MemoryStorage) {
    let server = MemoryServer::new(RealClock::new(), RealRandom, 64 << 20);
    let storage = server.storage("postgres").expect("a database");
    (server, storage)
}

#[track_caller]
fn rows(client: &mut Connection, sql: &str) -> Value {
    let (mut outcome, message) = client.run(sql, "");
    assert!(outcome.get("error").is_none(), "{sql}: {message}");
    outcome["rows"].take()
}

#[test]
fn ddl_and_the_next_statement_of_another_session_read_only_the_changed_descriptors() {
    let (server, storage) = new_server();
    let (mut writer, mut reader) = (Connection::open(&server, "postgres"), Connection::open(&server, "postgres"));
    let tables = (0..100).map(|number| format!("CREATE TABLE other{number} (n int);"));
    rows(&mut writer, &tables.collect::<String>());
    rows(&mut reader, "TABLE other0");
    assert!(storage.take_descriptors_read() >= 100);
    for statement in [
        "CREATE TABLE t (id serial PRIMARY KEY, n int CHECK (n > 0)) PARTITION BY HASH (id)",
        "CREATE TABLE part PARTITION OF t FOR VALUES WITH (MODULUS 1, REMAINDER 0)",
        "CREATE INDEX ON t (n)",
        "ALTER TABLE t ADD COLUMN note text",
        "TRUNCATE t RESTART IDENTITY",
        "BEGIN; SAVEPOINT s; DROP TABLE t; ROLLBACK TO s; ALTER TABLE t RENAME TO u; COMMIT",
        "BEGIN; DROP TABLE u; ROLLBACK; TABLE u",
        "DROP TABLE u",
        "CREATE TEMPORARY TABLE scratch (n int)",
        "DISCARD TEMP",
    ] {
        rows(&mut writer, statement);
        rows(&mut reader, "TABLE other0");
        let count = storage.take_descriptors_read();
        assert!(count <= 20, "{statement}: {count} descriptors");
    }
}

/// `#` and `@` stand for random digits. Many of these fail, because their objects are missing or in use.
const STATEMENTS: [&str; 24] = [
    "CREATE TABLE t# (id serial PRIMARY KEY, n int CHECK (n > 0))",
    "CREATE TABLE t# (id int PRIMARY KEY, n int REFERENCES t@)",
    "CREATE TABLE t# (id int PRIMARY KEY, n int) PARTITION BY LIST (id)",
    "CREATE TABLE t# PARTITION OF t@ FOR VALUES IN (#)",
    "CREATE TABLE s.t# (LIKE t@ INCLUDING ALL)",
    "CREATE VIEW v# AS SELECT id, n FROM t@",
    "CREATE INDEX i# ON t@ (n)",
    "CREATE DOMAIN d# AS int CHECK (VALUE > @)",
    "CREATE FUNCTION f#(int) RETURNS int IMMUTABLE RETURN $1 + @",
    "CREATE SCHEMA s",
    "ALTER TABLE t# ADD COLUMN c@ d@",
    "ALTER TABLE t# ALTER n SET DEFAULT f@(1)",
    "ALTER TABLE t# RENAME TO swapped; ALTER TABLE t@ RENAME TO t#; ALTER TABLE swapped RENAME TO t@",
    "ALTER TABLE t# SET SCHEMA s",
    "ALTER TABLE t# DROP COLUMN n CASCADE",
    "TRUNCATE t# CASCADE",
    "DROP TABLE t# CASCADE",
    "DROP DOMAIN d# CASCADE",
    "DROP FUNCTION f# CASCADE",
    "DROP SCHEMA s CASCADE",
    "BEGIN; SAVEPOINT s",
    "ROLLBACK TO s",
    "ROLLBACK",
    "COMMIT",
];

/// What a session knows of the objects, their names and their dependents.
fn describe(client: &mut Connection) -> Vec<Value> {
    let queries = [
        "SELECT oid, relname, relnamespace, to_regclass(relname)::oid, pg_get_viewdef(oid) FROM pg_class",
        "SELECT oid, conrelid, conname, pg_get_constraintdef(oid) FROM pg_constraint",
        "SELECT oid, to_regproc(proname)::oid FROM pg_proc",
    ];
    let mut all = Vec::from(queries.map(|query| rows(client, &format!("{query} WHERE oid >= {FIRST_USER_OID}"))));
    for object in ["TABLE t", "DOMAIN d", "FUNCTION f"] {
        for number in 0..3 {
            rows(client, "BEGIN");
            all.push(json!(client.run(&format!("DROP {object}{number}"), "")));
            rows(client, "ROLLBACK");
        }
    }
    all
}

/// A client of another server, which has the same descriptors and has never read them.
fn client_of_copy(storage: &mut MemoryStorage) -> Connection {
    let (server, mut copy) = new_server();
    let term = copy.term(Partition::MAIN).expect("a term");
    for key in (FIRST_USER_OID..FIRST_USER_OID + 2000).map(u32::to_be_bytes) {
        if let Some(value) = storage.get(At::Committed, StorageId::SCHEMA, &key).expect("read") {
            let change = Change { storage: StorageId::SCHEMA, key: &key, value: Some(&value) };
            copy.write(term, Write::Commit(&[change])).expect("written");
        }
    }
    Connection::open(&server, "postgres")
}

#[test]
fn after_random_ddl_each_session_has_the_schema_that_a_full_read_gives() {
    let (server, mut storage) = new_server();
    let mut clients = [(); 2].map(|()| Connection::open(&server, "postgres"));
    // One thread runs both sessions, so neither may wait for the other.
    clients.iter_mut().for_each(|client| _ = rows(client, "SET lock_timeout = 1"));
    let mut state = 1u64;
    let mut below = |limit: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % limit
    };
    let mut successes = 0;
    for round in 0..6 {
        storage.set_format(if round == 0 { Format::Level15 } else { Format::Level16 });
        for _ in 0..60 {
            let sql = STATEMENTS[below(STATEMENTS.len())].replace('#', &below(3).to_string());
            let (outcome, message) = clients[below(2)].run(&sql.replace('@', &below(3).to_string()), "");
            assert_ne!(outcome["error"][0], "XX000", "{sql}: {message}");
            successes += usize::from(outcome.get("error").is_none());
        }
        clients.iter_mut().for_each(|client| _ = rows(client, "COMMIT"));
        let expected = describe(&mut client_of_copy(&mut storage));
        clients.iter_mut().for_each(|client| assert_eq!(describe(client), expected, "round {round}"));
    }
    assert!(successes > 100, "only {successes} statements have succeeded");
}

#[test]
fn a_transaction_keeps_its_schema_while_other_sessions_advance() {
    let (server, _) = new_server();
    let (mut old, mut new) = (Connection::open(&server, "postgres"), Connection::open(&server, "postgres"));
    let tables = "SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1";
    rows(&mut old, "CREATE TABLE a (); CREATE TABLE b ()");
    rows(&mut old, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT");
    rows(&mut new, "DROP TABLE a; CREATE TABLE c ()");
    assert_eq!(rows(&mut new, tables), json!([["b"], ["c"]]));
    // DDL works on the latest schema, so the next query goes back to an earlier one.
    rows(&mut old, "CREATE TABLE d ()");
    assert_eq!(rows(&mut old, tables), json!([["a"], ["b"], ["d"]]));
    rows(&mut old, "COMMIT");
    assert_eq!(rows(&mut old, tables), json!([["b"], ["c"], ["d"]]));
}
