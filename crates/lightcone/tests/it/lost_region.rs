//! One of two regions is lost. The other one continues without it, and tells it so when it comes back after all.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const LIGHTCONE: &str = env!("CARGO_BIN_EXE_lightcone");

/// Regions us-east and eu-west, close together.
struct World {
    child: Child,
    base: u16,
}

impl World {
    fn start(data: &Path) -> World {
        let base = free_ports();
        let ports = [("--resp-base", base), ("--http-base", base + 2), ("--control-port", base + 4)];
        let mut command = Command::new(LIGHTCONE);
        command
            .args([
                "dev",
                "--keys",
                "active-active",
                "--sql-base",
                "off",
                "--regions",
                "us-east,eu-west",
                "--rtt-scale",
                "0.1",
                "--data",
            ])
            .arg(data);
        for (option, port) in ports {
            command.args([option, &port.to_string()]);
        }
        let mut child = command.stdout(Stdio::piped()).spawn().expect("the binary starts");
        let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        let ready = lines.any(|line| line.expect("text") == "ready");
        lc_env::spawn_thread("dev output", move || lines.for_each(drop));
        let world = World { child, base };
        assert!(ready, "the world ended before it was ready");
        world
    }

    /// Runs the program; returns whether it succeeded, and its whole output.
    fn run(&self, words: &[&str]) -> (bool, String) {
        let output = Command::new(LIGHTCONE).args(words).stdin(Stdio::null()).output().expect("the binary runs");
        let said = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8_lossy(&said).into_owned())
    }

    #[track_caller]
    fn fault(&self, words: &[&str]) {
        let port = (self.base + 4).to_string();
        let (done, said) = self.run(&[&["fault", "--control-port", &port], words].concat());
        assert!(done, "{words:?}: {said}");
    }

    /// Runs an operator's command for a region.
    fn operate(&self, region: u16, words: &[&str]) -> (bool, String) {
        self.run(&[words, &["--at", &format!("http://127.0.0.1:{}", self.base + 2 + region)]].concat())
    }

    fn ask(&self, region: u16, command: &str) -> String {
        exchange(self.base + region, &format!("{command}\r\nQUIT\r\n"))
    }

    fn health(&self, region: u16) -> String {
        exchange(self.base + 2 + region, "GET /health HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n")
    }
}

impl Drop for World {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The answer to a request, or nothing if no process listens.
fn exchange(port: u16, words: &str) -> String {
    let mut answer = String::new();
    if let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)) {
        stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a timeout");
        let _ = stream.write_all(words.as_bytes()).and_then(|()| stream.read_to_string(&mut answer).map(drop));
    }
    answer
}

fn free_ports() -> u16 {
    let all_free = |base: u16| (base..base + 5).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
    let seed = (std::process::id() % 900) as u16 * 10;
    (0..1000)
        .map(|round| 31_000 + (seed + round * 10) % 1000)
        .find(|&base| all_free(base))
        .expect("some ports are free")
}

/// Repeats `look` until `is_so` holds, for half a minute.
#[track_caller]
fn comes_to<T: std::fmt::Debug>(what: &str, look: impl Fn() -> T, is_so: impl Fn(&T) -> bool) -> T {
    for _ in 0..900 {
        let seen = look();
        if is_so(&seen) {
            return seen;
        }
        lc_env::pause(Duration::from_millis(100));
    }
    panic!("{what}: {:?}", look());
}

/// A region that is lost together with the majority must be removable, and must not take writes when it comes back.
#[test]
fn a_region_lost_with_the_majority_is_removed_and_refused_when_it_comes_back() {
    let dir = tempfile::tempdir().expect("a directory");
    let world = World::start(dir.path());
    comes_to(
        "a write in both",
        || (world.ask(0, "SET shared 1"), world.ask(1, "GET shared")),
        |(_, there)| there.contains("$1"),
    );

    // Eu-west acknowledges a write that no other region gets.
    world.fault(&["cut", "us-east"]);
    assert!(world.ask(1, "SET alone precious").starts_with("+OK"));
    world.fault(&["kill", "eu-west"]);
    world.fault(&["heal"]);

    let remove = ["region", "remove", "eu-west", "--without-majority", "--cluster"];
    let removal = |cluster| world.operate(0, &[&remove[..], &[cluster]].concat());
    // A region counts as lost only after several seconds of silence.
    let (_, said) = comes_to("another name", || removal("another"), |(_, said)| !said.contains(" reachable"));
    assert!(said.contains("writes that eu-west has acknowledged and no other region has"), "{said}");
    assert!(said.contains("is not named") && said.contains("nothing was changed"), "{said}");
    let (done, said) = removal("dev");
    assert!(done && said.contains("eu-west is no longer part of the cluster"), "{said}");
    let (done, said) = world.operate(0, &["table", "create", "carts"]);
    assert!(done, "{said}");
    let (done, said) = removal("dev");
    assert!(!done, "it is gone already: {said}");

    world.fault(&["start", "eu-west"]);
    let health = comes_to("it is told", || world.health(1), |health| health.contains(" 503 "));
    assert!(health.contains("it was removed from the cluster"), "{health}");
    let refused = world.ask(1, "SET alone again");
    assert!(refused.starts_with('-') && refused.contains("removed from the cluster"), "{refused}");
    assert!(world.ask(1, "GET alone").starts_with("-UNAVAILABLE"), "an erasure would not reach its records");
    let (done, said) = world.operate(1, &["changes", "default", "--snapshot"]);
    assert!(!done && said.contains("removed"), "{said}");
    let (done, said) = world.operate(1, &["stranded", "export"]);
    let lines: Vec<&str> = said.lines().filter(|line| line.starts_with('{')).collect();
    assert!(done && lines.len() == 1, "{said}");
    assert!(lines[0].contains(r#""key":"alone""#) && lines[0].contains(r#""value":"precious""#), "{said}");
    assert!(lines[0].contains(r#""elsewhere":"no""#), "{said}");
    assert!(world.health(0).contains(" 200 ") && world.ask(0, "SET shared 2").starts_with("+OK"));
}
