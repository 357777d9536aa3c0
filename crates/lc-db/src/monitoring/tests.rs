use std::time::Duration;

use bytes::Bytes;

use super::{Call, Monitoring, SlowEntry};
use crate::testing::{placed, show, words};
use crate::{Error, Reply, Session};

fn with_call<T>(line: &str, run: impl FnOnce(Option<&Call<'_>>) -> T) -> T {
    let words = words(line);
    let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
    run(Call::parse(&words, &Session::new(1)).as_ref())
}

fn shown(line: &str) -> String {
    let excerpt = with_call(line, |call| call.expect("known").for_slow_log(&placed(&[("papers", "oslo")])));
    excerpt.words.iter().map(|word| String::from_utf8_lossy(word)).collect::<Vec<_>>().join(" ")
}

#[test]
fn calls_of_all_connections_add_up() {
    let monitoring = Monitoring::default();
    for (client, line, took_us, reply) in [
        (1, "GET a", 3, Reply::Nil),
        (2, "WITH ACK all get a", 100, Reply::Error(Error::WrongType)),
        (3, "GET", 1, Reply::Error(Error::Arity("get".into()))),
        (4, "CONFIG GET x", 1, Reply::Nil),
        (5, "NOSUCH", 1, Reply::Error(Error::Raised("a:b\r\nc".to_owned()))),
    ] {
        assert!(!with_call(line, |call| monitoring.record(client, call, Duration::from_micros(took_us), Some(&reply))));
    }
    let has = |section: &str, line: &str| monitoring.statistics.section(section).is_some_and(|it| it.contains(line));
    assert!(has(
        "commandstats",
        "cmdstat_get:calls=2,usec=103,usec_per_call=51.50,rejected_calls=1,failed_calls=1\r\n"
    ));
    assert!(has("commandstats", "cmdstat_config|get:calls=1,"));
    assert!(has("errorstats", "errorstat_ERR:count=2\r\nerrorstat_WRONGTYPE:count=1\r\n"));
    assert!(has("latencystats", "usec_get:p50=3.000,p99=112.000,"));
    assert_eq!(show(&monitoring.statistics.histograms(&[b"GET"])), "{get={calls=2 histogram_usec={128=2 4=1}}}");
}

#[test]
fn secrets_and_restricted_data_are_never_shown() {
    for (line, expected) in [
        ("AUTH ann secret", "AUTH (redacted)"),
        ("WITH ACK all AUTH secret", "AUTH (redacted)"),
        ("HELLO 3 AUTH ann secret", "HELLO 3 (redacted)"),
        ("ACL SETUSER ann >secret", "ACL SETUSER (redacted)"),
        ("CONFIG SET requirepass secret", "CONFIG SET requirepass (redacted)"),
        ("MSET a 1 papers:1 secret", "MSET (redacted)"),
        ("SUBSCRIBE __keyspace@0__:papers:1", "SUBSCRIBE (redacted)"),
        ("SET a 1", "SET a 1"),
    ] {
        assert_eq!(shown(line), expected);
    }
    assert!(shown(&format!("SET a {}", "x".repeat(130))).ends_with("x... (2 more bytes)"));
    assert!(shown(&format!("DEL{}", " k".repeat(40))).ends_with("k ... (10 more arguments)"));
}

#[test]
fn the_slow_log_is_limited_in_bytes_too() {
    let monitoring = Monitoring::default();
    assert_eq!(monitoring.set_config("slowlog-max-len", "1000"), Some(Ok(())));
    let excerpt = with_call("PING", |call| call.expect("known").for_slow_log(&placed(&[])));
    let name = Bytes::from(vec![b'x'; 1 << 20]);
    for _ in 0..20 {
        let (excerpt, name) = (excerpt.clone(), name.clone());
        monitoring.log_slow(SlowEntry { at_ms: 0, took: Duration::ZERO, excerpt, address: String::new(), name });
    }
    assert_eq!(monitoring.slow_log.count(|_| true), 7);
}
