//! Stored descriptors: their format, and indexes that another release has built.

use lc_env::{Random, RealClock};
use lc_pg::{MemoryServer, Server, Startup};
use lc_sql::Session;
use lc_sql_txn::{At, Change, Format, MemoryStorage, Partition, Storage, StorageId, Write};
use lc_sql_types::{RuleSet, SqlState};
use serde_json::{Value, json};

use crate::connection::Connection;
use crate::golden_file::golden;

struct Zeros;

impl Random for Zeros {
    fn fill(&self, into: &mut [u8]) {
        into.fill(0);
    }
}

struct Database {
    server: MemoryServer,
    storage: MemoryStorage,
    client: Connection,
}

impl Database {
    fn new(format: Format, sql: &str) -> Database {
        let server = MemoryServer::new(RealClock::new(), Zeros, 64 << 20);
        let (storage, client) =
            (server.storage("postgres").expect("a database"), Connection::open(&server, "postgres"));
        storage.set_format(format);
        let mut database = Database { server, storage, client };
        database.rows(sql);
        database
    }

    #[track_caller]
    fn rows(&mut self, sql: &str) -> Value {
        let (mut outcome, message) = self.client.run(sql, "");
        assert!(outcome.get("error").is_none(), "{sql}: {message}");
        outcome["rows"].take()
    }

    fn error(&mut self, sql: &str) -> Value {
        self.client.run(sql, "").0["error"][0].take()
    }

    fn uses_index(&mut self, query: &str) -> bool {
        self.rows(&format!("EXPLAIN {query}")).to_string().contains("Index Scan using i ")
    }

    /// The key and value of the descriptor of `t`.
    fn stored(&mut self) -> ([u8; 4], Vec<u8>) {
        let oid = self.rows("SELECT 't'::regclass::oid")[0][0].as_str().and_then(|oid| oid.parse::<u32>().ok());
        let key = oid.expect("an oid").to_be_bytes();
        (key, self.storage.get(At::Committed, StorageId::SCHEMA, &key).expect("read").expect("stored").to_vec())
    }

    fn is_stored(&mut self, text: &str) -> bool {
        String::from_utf8_lossy(&self.stored().1).contains(text)
    }

    /// Changes the descriptor of `t` without its index's entries, which then stand for those of another release.
    fn replace(&mut self, old: &str, new: &str) {
        let (key, mut bytes) = self.stored();
        let at = bytes.windows(old.len()).position(|part| part == old.as_bytes()).expect(old);
        bytes[at..at + old.len()].copy_from_slice(new.as_bytes());
        let term = self.storage.term(Partition::MAIN).expect("a term");
        let change = Change { storage: StorageId::SCHEMA, key: &key, value: Some(&bytes) };
        self.storage.write(term, Write::Commit(&[change])).expect("written");
    }

    fn session(&self) -> Session {
        Database::session_of(self.server.clone())
    }

    fn session_of(mut server: MemoryServer) -> Session {
        let startup =
            Startup { user: "default".into(), database: "postgres".into(), settings: vec![], is_encrypted: false };
        server.open(startup).expect("a session").0
    }
}

const DAY: &str = "(at AT TIME ZONE 'Etc/GMT-9')::date";

/// The entries of its unique index have the days in UTC, and its rows are at 18:00 on every second day.
fn with_old_time_zones() -> Database {
    let mut database = Database::new(
        Format::Level15,
        "CREATE TABLE t (id int PRIMARY KEY, at timestamptz, note text);
         CREATE UNIQUE INDEX i ON t (((at AT TIME ZONE 'Etc/GMT-0')::date));
         INSERT INTO t SELECT n, '2031-05-01 18:00Z'::timestamptz + n * interval '48h' FROM generate_series(0, 99) n",
    );
    database.replace("GMT-0", "GMT-9");
    database.replace(&RuleSet::TimeZones.version(), "1999a");
    database
}

#[test]
fn a_stale_index_is_not_read_and_a_committed_write_makes_it_invalid() {
    let (mut database, query) = (with_old_time_zones(), format!("SELECT id FROM t WHERE {DAY} = '2031-05-02'"));
    assert_eq!(database.rows(&query), json!([["0"]]));
    database.rows("BEGIN; DELETE FROM t WHERE id = 0; ROLLBACK");
    assert!(database.is_stored("1999a"));
    database.rows("WITH gone AS (DELETE FROM t WHERE id = 0) INSERT INTO t VALUES (100, '2031-05-01 01:00Z')");
    assert!(!database.is_stored("1999a") && !database.uses_index(&query));
    assert_eq!(database.rows(&query), json!([]));
    let shown = "SELECT indcheckxmin, indpred IS NULL FROM pg_index WHERE indexrelid = 'i'::regclass";
    assert_eq!(database.rows(shown), json!([["t", "t"]]));

    database.rows("REINDEX INDEX i");
    assert!(database.uses_index(&query));
    assert_eq!(database.rows(&format!("SELECT id FROM t WHERE {DAY} = '2031-05-01'")), json!([["100"]]));
}

#[test]
fn an_invalid_unique_index_is_still_enforced() {
    let mut database = with_old_time_zones();
    database.rows("UPDATE t SET note = 'seen' WHERE id = 5");
    for duplicate in [
        "INSERT INTO t VALUES (100, '2031-05-02 01:00Z')",
        "INSERT INTO t VALUES (100, '2040-01-01 01:00Z'), (101, '2040-01-01 02:00Z')",
        "UPDATE t SET at = '2031-05-02 01:00Z' WHERE id = 1",
        "INSERT INTO t SELECT n, '2040-01-01'::date + n % 5000 FROM generate_series(1000, 6000) n",
    ] {
        assert_eq!(database.error(duplicate), "23505", "{duplicate}");
    }
    assert_eq!(database.client.run("COPY t (id, at) FROM STDIN", "100\t2031-05-02 01:00Z\n").0["error"][0], "23505");
    database.rows("INSERT INTO t VALUES (100, NULL), (101, NULL)");
    let upsert = format!("INSERT INTO t VALUES (102, '2031-05-02 01:00Z') ON CONFLICT (({DAY}))");
    assert_eq!(database.rows(&format!("{upsert} DO NOTHING RETURNING id")), json!([]));
    assert_eq!(database.rows(&format!("{upsert} DO UPDATE SET note = 'again' RETURNING id")), json!([["0"]]));

    let mut other = Connection::open(&database.server, "postgres");
    let mut insert = || other.run("SET lock_timeout = 50; INSERT INTO t VALUES (201, '2050-01-01 02:00Z')", "").0;
    database.rows("BEGIN; INSERT INTO t VALUES (200, '2050-01-01 01:00Z')");
    assert_eq!(insert()["error"][0], "55P03");
    database.rows("COMMIT");
    assert_eq!(insert()["error"][0], "23505");
}

#[test]
fn a_repair_fails_until_the_duplicates_are_gone() {
    let mut database = Database::new(
        Format::Level15,
        "CREATE TABLE t (id int, name text); CREATE UNIQUE INDEX i ON t (ltrim(name), lower(''));
         INSERT INTO t VALUES (1, 'Ada'), (2, 'ADA')",
    );
    database.replace("ltrim", "lower");
    database.replace(&RuleSet::Unicode.version(), "10.0.0");
    let mut session = database.session();
    let [(oid, name)] = &session.unusable_indexes().expect("a list")[..] else { panic!("one index is stale") };
    assert_eq!(name, "public.i");
    assert_eq!(session.repair_index(*oid).expect_err("duplicates").state, SqlState::UNIQUE_VIOLATION);
    database.rows("UPDATE t SET id = id + 10; UPDATE t SET name = 'Bo' WHERE id = 12");
    session.repair_index(*oid).expect("rebuilt");
    assert_eq!(session.unusable_indexes().expect("a list"), []);
    assert_eq!(database.error("INSERT INTO t VALUES (3, 'BO')"), "23505");
}

#[test]
fn the_repair_of_a_large_table_neither_waits_in_front_of_writers_nor_leaves_a_copy() {
    let mut database = Database::new(
        Format::Level15,
        "CREATE TABLE t (id int, name text); CREATE UNIQUE INDEX i ON t (ltrim(name), lower(''));
         INSERT INTO t SELECT n, 'a' || n FROM generate_series(1, 5000) n UNION ALL SELECT 0, 'A1'",
    );
    database.replace("ltrim", "lower");
    database.replace(&RuleSet::Unicode.version(), "10.0.0");
    let [(oid, _)] = database.session().unusable_indexes().expect("a list")[..] else { panic!("one index is stale") };
    assert_eq!(database.session().repair_index(oid).expect_err("duplicates").state, SqlState::UNIQUE_VIOLATION);
    let indexes = "SELECT count(*) FROM pg_index WHERE indrelid = 't'::regclass";
    assert_eq!(database.rows(indexes), json!([["1"]]));
    database.rows("DELETE FROM t WHERE id = 0");
    let mut old = Connection::open(&database.server, "postgres");
    old.run("BEGIN; DELETE FROM t WHERE id = 2", "");
    let server = database.server.clone();
    std::thread::scope(|scope| {
        let repair = scope.spawn(move || Database::session_of(server).repair_index(oid));
        while database.rows("SELECT count(*) FROM pg_locks WHERE NOT granted") == json!([["0"]]) {}
        database.rows("SET lock_timeout = 100; DELETE FROM t WHERE id = 3");
        old.run("COMMIT", "");
        repair.join().expect("no panic").expect("rebuilt");
    });
    assert_eq!(database.rows(indexes), json!([["1"]]));
    assert!(database.uses_index("SELECT id FROM t WHERE lower(name) = 'a7'"));
    database.rows("INSERT INTO t VALUES (2, 'A2'), (3, 'A3')");
    assert_eq!(database.error("INSERT INTO t VALUES (4, 'A4')"), "23505");
}

#[test]
fn at_level_14_only_the_indexes_with_corrected_functions_become_invalid() {
    let mut database = Database::new(
        Format::Level14,
        "CREATE TABLE t (id int, name text); CREATE INDEX i ON t (id) WHERE name <> 'b';
         CREATE UNIQUE INDEX unchanged ON t (md5(name));
         INSERT INTO t SELECT n, 'a' || n FROM generate_series(1, 999) n UNION SELECT 0, 'b'",
    );
    database.replace("<>", "~*");
    let query = "SELECT name FROM t WHERE id = 0 AND name ~* 'b'";
    assert_eq!(database.rows(query), json!([["b"]]));
    database.rows("INSERT INTO t VALUES (1000, 'B1'); REINDEX TABLE t; ALTER TABLE t RENAME name TO word");
    assert_eq!(database.error("CREATE UNIQUE INDEX ON t (substring(word, '[a-z]'))"), "23505");
    assert_eq!(database.stored().1[0], 1);
    assert!(database.is_stored("COALESCE('this index is invalid' IS NULL, word ~* 'b')"));

    database.storage.set_format(Format::Level15);
    let mut session = database.session();
    let [(oid, _)] = session.unusable_indexes().expect("a list")[..] else { panic!("one index is invalid") };
    session.repair_index(oid).expect("rebuilt");
    let query = query.replace("name", "word");
    assert!(database.uses_index(&query));
    assert_eq!(database.rows(&query), json!([["b"]]));
}

#[test]
fn descriptors_are_stored_as_in_their_golden_files() {
    let mut database = Database::new(
        Format::Level14,
        "CREATE TABLE t (id int PRIMARY KEY, name text DEFAULT 'x' CHECK (name <> ''));
         CREATE INDEX ON t (ltrim(name) DESC) WHERE id > 0; CREATE UNIQUE INDEX ON t (id) WHERE name ~ 'a'",
    );
    // The file has `lower`. Unicode has changed since level 14, so a new index with that function would be invalid.
    while database.is_stored("ltrim") {
        database.replace("ltrim", "lower");
    }
    golden("table_1", &database.stored().1);
}

#[test]
fn the_versions_of_rules_follow_their_libraries() {
    let lock = include_str!("../../../../Cargo.lock");
    let version = RuleSet::Collations.version();
    let (collator, _) = version.split_once('/').expect("two parts");
    let message = "a library has changed: give its rule set a new version";
    assert!(lock.contains(&format!("name = \"icu_collator\"\nversion = \"{collator}.")), "{message}");
}

const BUCKETS: &str = "CREATE TABLE t (id int, tenant text) PARTITION BY LIST (bucket(tenant));
    CREATE TABLE even PARTITION OF t FOR VALUES IN (0);
    CREATE TABLE odd (tenant text, id int);
    ALTER TABLE t ATTACH PARTITION odd FOR VALUES IN (1);
    CREATE INDEX ON t (id);
    INSERT INTO t SELECT n, 't' || n FROM generate_series(1, 200) n";
const BUCKET: &str = "CREATE FUNCTION bucket(text) RETURNS int IMMUTABLE LANGUAGE plpgsql
    AS 'BEGIN RETURN abs(hashtext($1)) % 2; END'";

/// Completes the upgrade, and returns the names of what the primary then rebuilds.
fn upgrade_to_level_16(database: &mut Database) -> Vec<(u32, String)> {
    assert_eq!(database.session().unusable_indexes().expect("a list"), []);
    database.storage.set_format(Format::Level16);
    database.session().unusable_indexes().expect("a list")
}

#[test]
fn hashtext_changes_at_level_16_also_in_a_prepared_statement_and_an_index() {
    let mut database = Database::new(
        Format::Level15,
        "CREATE TABLE t (name text); CREATE INDEX i ON t (hashtext(name));
         INSERT INTO t SELECT 't' || n FROM generate_series(1, 999) n; PREPARE hash AS SELECT hashtext('t1')",
    );
    let (old, query) = (database.rows("EXECUTE hash"), "SELECT name FROM t WHERE hashtext(name) = hashtext('t1')");
    let [(oid, _)] = upgrade_to_level_16(&mut database)[..] else { panic!("the index is stale") };
    let new = Database::new(Format::Level16, "SELECT").rows("SELECT hashtext('t1')");
    assert!(old != new && database.rows("EXECUTE hash") == new);
    assert_eq!(database.rows(query), json!([["t1"]]));
    database.session().repair_index(oid).expect("rebuilt");
    assert!(database.uses_index(query));
    assert_eq!(database.rows(query), json!([["t1"]]));
}

#[test]
fn rows_move_to_the_partitions_of_the_new_hashtext_and_are_found_meanwhile() {
    let mut database = Database::new(Format::Level15, &format!("{BUCKET}; {BUCKETS}"));
    database.rows(
        "CREATE FUNCTION fails() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''fired''; END';
         CREATE TRIGGER never AFTER INSERT OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION fails()",
    );
    let [(oid, _)] = upgrade_to_level_16(&mut database)[..] else { panic!("the table has old hashes") };
    let wanted = Database::new(Format::Level16, &format!("{BUCKET}; {BUCKETS}")).rows("SELECT id FROM odd ORDER BY id");
    assert_ne!(database.rows("SELECT id FROM odd ORDER BY id"), wanted);
    assert_eq!(database.rows("SELECT id FROM t WHERE bucket(tenant) = 1 ORDER BY id"), wanted);
    assert_eq!(database.rows("WITH u AS (UPDATE t SET id = id RETURNING 1) SELECT count(*) FROM u"), json!([["200"]]));

    database.session().repair_index(oid).expect("moved");
    assert_eq!(database.session().unusable_indexes().expect("a list"), []);
    assert_eq!(database.rows("SELECT id FROM odd ORDER BY id"), wanted);
    assert_eq!(
        database.rows("SELECT count(*) FROM t WHERE id BETWEEN 1 AND 200 AND tenant = 't' || id"),
        json!([["200"]])
    );
}

#[test]
fn a_table_keeps_the_old_hashtext_while_a_row_would_have_no_partition() {
    let mut database = Database::new(Format::Level15, &format!("{BUCKET}; {BUCKETS}; DROP TABLE odd"));
    let rows = database.rows("SELECT id FROM t ORDER BY id");
    let [(oid, _)] = upgrade_to_level_16(&mut database)[..] else { panic!("the table has old hashes") };
    assert_eq!(database.session().repair_index(oid).expect_err("no partition").state, SqlState::CHECK_VIOLATION);
    assert_eq!(database.rows("SELECT id FROM t ORDER BY id"), rows);
    database.rows("CREATE TABLE rest PARTITION OF t DEFAULT");
    database.session().repair_index(oid).expect("moved");
    assert_eq!(database.rows("SELECT id FROM t ORDER BY id"), rows);
}
