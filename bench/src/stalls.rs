//! How long a command on a large collection delays other clients, in its own region and in another one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use crate::Failure;
use crate::connection::{Connection, Replies, push_command};
use crate::options::Options;

/// A kind of data: its name, the start of the command that adds to it, and the words for one element, in which `#` is its
/// number. Then the commands that are measured on it, of which the last one removes it.
type Case = (&'static str, &'static str, &'static str, &'static [&'static str]);

const CASES: &[Case] = &[
    (
        "list",
        "RPUSH big",
        "#",
        &["LRANGE big 0 -1", "LREM big 0 absent", "SORT big LIMIT 0 100000 STORE copy", "LTRIM big 0 9"],
    ),
    ("list", "RPUSH big", "#", &["RENAME big copy", "LPOP copy 100000", "LTRIM copy 0 449999", "DEL copy"]),
    ("hash", "HSET big", "# #", &["HGETALL big", "DEL big"]),
    ("hash with an increment", "HSET big", "# #", &["HINCRBY big 0 1", "DEL big"]),
    (
        "set",
        "SADD big",
        "#",
        &["COPY big copy", "SPOP copy 100000", "SDIFFSTORE popped big copy", "DEL big copy popped"],
    ),
    (
        "sorted set",
        "ZADD big",
        "# #",
        &[
            "ZRANGE big 0 -1",
            "ZRANGESTORE copy big 0 99999",
            "ZREMRANGEBYRANK big 0 99999",
            "ZPOPMIN big 100000",
            "DEL big",
        ],
    ),
    ("database", "MSET", "key:# #", &["KEYS none*", "EVAL for\ti=1,1e7\tdo\tend 0", "FLUSHALL"]),
    ("second database", "MSET", "key:# #", &["SET db1:other 1", "FLUSHDB"]),
];

/// Runs every case with `--keys` elements. Removes all keys of the database.
pub fn run(options: &Options) -> Result<String, Failure> {
    let (ports, keys) = ([options.port("port")?, options.port("other-port")?], options.needed("keys")?);
    let (control_port, mut results) = (options.optional_port("control-port")?, Vec::new());
    for (kind, start, element, commands) in CASES {
        let mut client = Client::open(ports[0])?;
        client.call(&["FLUSHALL"])?;
        for first in (0..keys).step_by(ELEMENTS_AT_ONCE) {
            let numbers = (first..keys).take(ELEMENTS_AT_ONCE);
            let elements: Vec<String> = numbers.map(|number| element.replace('#', &number.to_string())).collect();
            client.call(
                &start.split(' ').chain(elements.iter().flat_map(|words| words.split(' '))).collect::<Vec<_>>(),
            )?;
        }
        for command in *commands {
            await_replication(ports)?;
            let words: Vec<&str> = command.split(' ').collect();
            let (took, [here, there, reader], control) = measure(ports, control_port, &words)?;
            let command = command.replace('\t', " ");
            let ms = |time: Duration| format!("{:.1}", time.as_secs_f64() * 1000.0);
            let [took, here, there, reader] = [took, here, there, reader].map(ms);
            let control = control.map_or("null".to_owned(), ms);
            results.push(format!(
                r#"{{"kind": "{kind}", "command": "{command}", "took_ms": {took}, "here_ms": {here}, "there_ms": {there}, "reader_ms": {reader}, "control_ms": {control}}}"#
            ));
        }
    }
    Ok(format!("{{\"commands\": [{}]}}", results.join(", ")))
}

/// The command's latency, and the longest waits until it has been replicated: of a writer at each port, and of a reader at
/// the first. Only the writers wait for the disk too, so the reader tells a held lock from a slow sync.
/// Last comes the writer at the control port, whose server shares only the processor and the disk with the nodes.
fn measure(
    ports: [u16; 2],
    control_port: Option<u16>,
    words: &[&str],
) -> Result<(Duration, [Duration; 3], Option<Duration>), Failure> {
    let done = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let bystanders = [(ports[0], "DEL"), (ports[1], "DEL"), (ports[0], "EXISTS")]
            .map(|(port, command)| scope.spawn(move || longest_wait(port, &[command, ABSENT_KEY], PAUSE, done)));
        let control = control_port
            .map(|port| scope.spawn(move || longest_wait(port, &["SET", "control", "1"], CONTROL_PAUSE, done)));
        let start = Instant::now();
        let took = Client::open(ports[0]).and_then(|mut client| client.call(words)).map(|_| start.elapsed());
        let replicated = await_replication(ports);
        done.store(true, Ordering::Relaxed);
        let wait = |bystander: ScopedJoinHandle<'_, _>| bystander.join().expect("a bystander returns its failure");
        let [here, there, reader] = bystanders.map(wait);
        replicated.and(Ok((took?, [here?, there?, reader?], control.map(wait).transpose()?)))
    })
}

fn longest_wait(port: u16, command: &[&str], pause: Duration, done: &AtomicBool) -> Result<Duration, Failure> {
    let (mut client, mut longest) = (Client::open(port)?, Duration::ZERO);
    while !done.load(Ordering::Relaxed) {
        let start = Instant::now();
        client.call(command)?;
        longest = longest.max(start.elapsed());
        std::thread::sleep(pause);
    }
    Ok(longest)
}

/// Waits until a new write at the first port is visible at the second, and all earlier writes are applied at both.
fn await_replication(ports: [u16; 2]) -> Result<(), Failure> {
    let (mut writer, mut reader) = (Client::open(ports[0])?, Client::open(ports[1])?);
    let marker = format!("marker:{}", std::time::UNIX_EPOCH.elapsed()?.as_nanos());
    writer.call(&["SET", &marker, "1"])?;
    let deadline = Instant::now() + REPLICATION_TIMEOUT;
    while reader.call(&["EXISTS", &marker])? != ":1" {
        if Instant::now() > deadline {
            return Err(format!("a write did not reach port {} in {REPLICATION_TIMEOUT:?}", ports[1]).into());
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    // A command over all keys waits for the entries that are still applied in slices.
    [writer, reader]
        .iter_mut()
        .try_for_each(|client| client.call(&["EVAL_RO", "redis.call('SCAN', 0) return 1", "0"]).map(drop))
}

struct Client(Connection, Replies);

impl Client {
    fn open(port: u16) -> Result<Client, Failure> {
        let connection = Connection::open(port)?;
        let replies = connection.replies()?;
        Ok(Client(connection, replies))
    }

    /// Returns the first line of the reply, which is a single value or an array of strings.
    fn call(&mut self, words: &[&str]) -> Result<String, Failure> {
        let mut request = Vec::new();
        push_command(&mut request, words);
        self.0.send(&request)?;
        let line = self.1.line()?;
        let elements: u64 = line.strip_prefix('*').map_or(Ok(0), str::parse)?;
        (0..elements).try_for_each(|_| self.1.bulk().map(drop))?;
        Ok(line)
    }
}

/// Deleting it takes the node's lock as any write does, and stores nothing. No case flushes database 1 alone.
const ABSENT_KEY: &str = "db1:absent";
const PAUSE: Duration = Duration::from_millis(1);
/// Longer, because each of these writes adds a sync to the disk's load.
const CONTROL_PAUSE: Duration = Duration::from_millis(10);
const ELEMENTS_AT_ONCE: usize = 1000;
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(120);
