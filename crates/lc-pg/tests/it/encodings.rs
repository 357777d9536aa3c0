//! Clients and files whose bytes are not UTF-8, which the recorded cases cannot hold.

use bytes::Bytes;
use lc_env::{RealClock, RealRandom};
use lc_pg::MemoryServer;
use lc_sql_txn::Format;
use serde_json::json;

use crate::connection::{Connection, field};

fn server() -> MemoryServer {
    MemoryServer::new(RealClock::new(), RealRandom, 64 << 20)
}

/// The body of the first reply of this kind, before the server is ready again.
#[track_caller]
fn reply(client: &mut Connection, kind: u8) -> Bytes {
    let replies: Vec<_> = std::iter::from_fn(|| Some(client.receive()).filter(|it| it.0 != b'Z')).collect();
    replies.iter().find(|it| it.0 == kind).unwrap_or_else(|| panic!("{replies:?}")).1.clone()
}

#[track_caller]
fn ask(client: &mut Connection, sql: &[u8], kind: u8) -> Bytes {
    client.send(b"Q", &[sql, b"\0"].concat());
    reply(client, kind)
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// Sends each byte in a message of its own.
fn copy(client: &mut Connection, options: &str, data: &[u8]) {
    client.send(b"Q", format!("COPY t FROM STDIN ({options})\0").as_bytes());
    data.chunks(1).for_each(|byte| client.send(b"d", byte));
    client.send(b"c", b"");
}

#[test]
fn statements_results_names_and_errors_are_in_the_clients_encoding() {
    let mut client = Connection::open(&server(), "postgres");
    assert_eq!(ask(&mut client, b"SET client_encoding = 'windows-1252'", b'S'), b"client_encoding\0WIN1252\0"[..]);
    assert!(ask(&mut client, b"SELECT ascii('\x80') || '\xe9'", b'D').ends_with(b"8364\xe9"));
    assert!(contains(&ask(&mut client, b"SELECT 1 AS caf\xe9", b'T'), b"caf\xe9\0"));
    assert!(contains(&ask(&mut client, b"SELECT (chr(1046) || '\xe9')::int", b'E'), b"\"?\xe9\""));
    assert_eq!(ask(&mut client, b"COPY (SELECT chr(8364)) TO STDOUT", b'd'), b"\x80\n"[..]);
    assert_eq!(field(&ask(&mut client, b"SELECT chr(1046)", b'E'), b'C'), "22P05");
    assert_eq!(field(&ask(&mut client, b"SELECT '\x81'", b'E'), b'C'), "22P05");

    // A parameter and the result, as text and in the binary form.
    client.send(b"P", b"\xe4\0SELECT upper($1::text) || '\x80'\0\0\0");
    for format in [0, 1] {
        client.send(b"B", &[&b"\0\xe4\0\0\x01\0"[..], &[format], b"\0\x01\0\0\0\x01\xe9\0\x01\0", &[format]].concat());
        client.send(b"E", b"\0\0\0\0\0");
        client.send(b"S", b"");
        assert_eq!(reply(&mut client, b'D'), b"\0\x01\0\0\0\x02\xc9\x80"[..]);
    }
}

#[test]
fn a_character_can_span_messages_and_end_like_a_backslash() {
    let mut client = Connection::open(&server(), "postgres");
    client.run("CREATE TABLE t (word text)", "");
    copy(&mut client, "ENCODING 'SJIS'", b"\x95\x5c\n\x83\x5c\\t\n");
    assert_eq!(reply(&mut client, b'C'), b"COPY 2\0"[..]);
    assert_eq!(client.run("TABLE t", "").0["rows"], json!([["表"], ["ソ\t"]]));
    assert_eq!(ask(&mut client, b"COPY t TO STDOUT (ENCODING 'SJIS')", b'd'), b"\x95\x5c\n"[..]);
}

#[test]
fn a_file_in_another_encoding_fails_at_its_first_bad_line() {
    let mut client = Connection::open(&server(), "postgres");
    client.run("CREATE TABLE t (word text)", "");
    for (options, data, state, line) in [
        ("FORMAT csv, HEADER", &b"\xff\xfew"[..], "22021", 1),
        ("FORMAT csv, HEADER, ENCODING 'LATIN1'", b"w\0o\0\n\0", "22021", 1),
        ("FORMAT csv", b"a\ncaf\xe9\n", "22021", 2),
        ("ENCODING 'WIN1252'", b"a\nb\n\x81\n", "22P05", 3),
        ("ENCODING 'SJIS'", b"a\n\x95", "22021", 2),
    ] {
        copy(&mut client, options, data);
        let error = reply(&mut client, b'E');
        assert_eq!([field(&error, b'C'), field(&error, b'W')], [state, &format!("COPY t, line {line}")], "{options}");
    }
}

#[test]
fn a_client_encoding_needs_level_15() {
    let server = server();
    let mut client = Connection::open(&server, "postgres");
    server.storage("postgres").expect("a database").set_format(Format::Level14);
    for sql in [
        "SET client_encoding = latin1",
        "SELECT set_config('client_encoding', 'latin1', false)",
        "ALTER DATABASE postgres SET client_encoding = latin1",
    ] {
        assert_eq!(client.run(sql, "").0["error"][0], "0A000", "{sql}");
    }
    assert_eq!(client.run("SET client_encoding = sql_ascii", "").0["tag"], "SET");
}
