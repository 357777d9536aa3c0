//! One real node: the configurations that it refuses, and its listeners over TLS.

use std::fs;
use std::net::{TcpListener, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::time::Duration;

use lc_env::{Random, RealRandom};
use lc_net::{Authority, NodeName, VisitorTls};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIGHTCONE: &str = env!("CARGO_BIN_EXE_lightcone");

/// A directory with certificates, a password and a token.
struct Place {
    dir: tempfile::TempDir,
    resp: u16,
    http: u16,
}

impl Place {
    fn new() -> Place {
        let dir = tempfile::tempdir().expect("a directory");
        let authority = Authority::generate("test").expect("an authority");
        authority.write(&dir.path().join("ca.pem"), &dir.path().join("ca.key")).expect("written");
        let issued = authority.issue(&NodeName::new("oslo", 1).expect("a name")).expect("a certificate");
        issued.write(&dir.path().join("node.pem"), &dir.path().join("node.key")).expect("written");
        for secret in ["password", "token"] {
            let file = dir.path().join(secret);
            fs::write(&file, format!("the {secret}\n")).expect("written");
            fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("owned");
        }
        Place { dir, resp: spare_port(), http: spare_port() }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn write_config(&self, resp: &str, http: &str) -> PathBuf {
        let link = spare_port();
        let text = format!(
            "node_id = 1\nregion = \"oslo\"\ncluster = \"test\"\ndata_dir = \"data\"\n\
             [link]\nlisten = \"127.0.0.1:{link}\"\ncertificate_file = \"node.pem\"\nkey_file = \"node.key\"\nauthority_file = \"ca.pem\"\nauthority_key_file = \"ca.key\"\n\
             [resp]\n{resp}\n[http]\n{http}\n",
        );
        let path = self.file("node.toml");
        fs::write(&path, text).expect("written");
        path
    }

    /// A configuration with listeners on loopback, and a token for the HTTP API.
    fn plain(&self) -> PathBuf {
        self.write_config(
            &format!("listen = \"127.0.0.1:{}\"", self.resp),
            &format!("listen = \"127.0.0.1:{}\"\ntoken_file = \"token\"", self.http),
        )
    }

    /// Runs an operator's command with the node's token.
    fn operate(&self, words: &[&str]) -> Output {
        let (url, token) = (format!("http://127.0.0.1:{}", self.http), self.file("token"));
        run(&[words, &["--at", &url, "--token-file", &token.to_string_lossy(), "--json"]].concat())
    }

    /// The answer of a successful command.
    #[track_caller]
    fn done(&self, words: &[&str]) -> serde_json::Value {
        let output = self.operate(words);
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    /// The error of a refused command.
    #[track_caller]
    fn refused(&self, words: &[&str]) -> String {
        let output = self.operate(words);
        assert!(!output.status.success(), "{words:?} was done");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Joins with nothing but an invitation.
    fn join(&self, token: &str, home: &str) -> Output {
        self.join_at(token, home, &format!("127.0.0.1:{}", spare_port()))
    }

    fn join_at(&self, token: &str, home: &str, link: &str) -> Output {
        let (url, home) = (format!("http://127.0.0.1:{}", self.http), self.file(home));
        run(&["join", "--to", &url, "--token", token, "--data", &home.to_string_lossy(), "--link-address", link])
    }

    /// Replaces a certificate file by a new certificate with a new key, from the same authority.
    fn renew(&self, name: &str) {
        let read = |name| fs::read_to_string(self.file(name)).expect("written before");
        let authority = Authority::load(&read("ca.pem"), &read("ca.key")).expect("the authority");
        let issued = authority.issue(&NodeName::new("oslo", 1).expect("a name")).expect("a certificate");
        issued.write(&self.file(&format!("{name}.pem")), &self.file(&format!("{name}.key"))).expect("written");
    }

    fn with_tls(&self) -> PathBuf {
        let tls = "certificate_file = \"node.pem\"\nkey_file = \"node.key\"";
        self.write_config(
            &format!("listen = \"0.0.0.0:{}\"\npassword_file = \"password\"\n{tls}", self.resp),
            &format!("listen = \"0.0.0.0:{}\"\ntoken_file = \"token\"\n{tls}", self.http),
        )
    }
}

/// A port that no socket gets by chance until the node opens it: systems hand out those above.
fn spare_port() -> u16 {
    loop {
        let port = 16_384 + u16::try_from(RealRandom.u64() % 16_384).expect("a small number");
        if TcpListener::bind(("127.0.0.1", port)).is_ok() && UdpSocket::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}

struct Server(Child);

impl Server {
    fn start(config: &Path) -> Server {
        Server(Command::new(LIGHTCONE).args(["server", "--config"]).arg(config).spawn().expect("the binary starts"))
    }
}

impl Server {
    fn hang_up(&self) {
        let sent = Command::new("sh").args(["-c", &format!("kill -HUP {}", self.0.id())]).status().expect("a shell");
        assert!(sent.success(), "the node is gone");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn run(words: &[&str]) -> Output {
    Command::new(LIGHTCONE).args(words).output().expect("the binary runs")
}

/// How often a test polls for a condition, 50 ms apart.
const POLLS_MAX: usize = 1200;

async fn connect(port: u16) -> TcpStream {
    for _ in 0..POLLS_MAX {
        if let Ok(stream) = TcpStream::connect(("127.0.0.1", port)).await {
            return stream;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("the node does not listen on {port}");
}

#[tokio::test]
async fn listeners_beyond_loopback_speak_tls_and_know_their_clients() {
    let place = Place::new();
    let _server = Server::start(&place.with_tls());
    let tls = VisitorTls::load(&place.file("ca.pem")).expect("the authority");
    let mut stream = tls.connect("oslo", connect(place.resp).await).await.expect("a handshake");
    stream
        .write_all(b"GET k\r\nAUTH wrong\r\nAUTH \"the password\"\r\nSET k v\r\nGET k\r\nQUIT\r\n")
        .await
        .expect("the server reads");
    let mut answer = String::new();
    // Without a closing alert the end may be reported as an error, but the text before it counts.
    let _ = stream.read_to_string(&mut answer).await;
    assert!(answer.starts_with("-NOAUTH") && answer.contains("\r\n-WRONGPASS"), "{answer}");
    assert!(answer.ends_with("\r\n+OK\r\n+OK\r\n$1\r\nv\r\n+OK\r\n"), "{answer}");

    // Plain RESP fails at the handshake.
    let mut plain = connect(place.resp).await;
    plain.write_all(b"*1\r\n$4\r\nPING\r\n").await.expect("sent");
    let mut answer = Vec::new();
    let _ = plain.read_to_end(&mut answer).await;
    assert!(!answer.starts_with(b"+") && !answer.starts_with(b"-"), "{answer:?}");

    let url = format!("https://oslo:{}", place.http);
    let unknown = run(&["status", "--at", &url]);
    assert!(String::from_utf8_lossy(&unknown.stderr).contains("--authority"), "{unknown:?}");
}

#[tokio::test]
async fn the_http_listener_beyond_loopback_wants_its_token() {
    let place = Place::new();
    let _server = Server::start(&place.with_tls());
    let tls = VisitorTls::load(&place.file("ca.pem")).expect("the authority");
    for (token, status) in [("", "401"), ("Authorization: Bearer the token\r\n", "200")] {
        let mut stream = tls.connect("oslo", connect(place.http).await).await.expect("a handshake");
        stream
            .write_all(format!("GET /status HTTP/1.1\r\nHost: oslo\r\nConnection: close\r\n{token}\r\n").as_bytes())
            .await
            .expect("the server reads");
        let mut answer = String::new();
        let _ = stream.read_to_string(&mut answer).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{answer}");
        assert!(!answer.contains("the password") && !answer.contains("the token"), "{answer}");
    }
}

/// SIGHUP must not end the node: operators send it once a certificate is renewed.
#[tokio::test]
async fn a_renewed_certificate_is_shown_after_sighup_and_a_broken_one_is_not() {
    let place = Place::new();
    let server = Server::start(&place.with_tls());
    let tls = VisitorTls::load(&place.file("ca.pem")).expect("the authority");
    let shown = async || {
        let stream = tls.connect("oslo", connect(place.resp).await).await.expect("a handshake");
        lc_net::sha256(&stream.get_ref().1.peer_certificates().expect("shown")[0])
    };
    let status = async || {
        let mut stream = tls.connect("oslo", connect(place.http).await).await.expect("a handshake");
        let request =
            "GET /status HTTP/1.1\r\nHost: oslo\r\nConnection: close\r\nAuthorization: Bearer the token\r\n\r\n";
        stream.write_all(request.as_bytes()).await.expect("the server reads");
        let mut answer = String::new();
        let _ = stream.read_to_string(&mut answer).await;
        answer
    };
    let first = shown().await;
    place.renew("node");
    server.hang_up();
    let mut second = shown().await;
    for _ in 0..POLLS_MAX {
        if second != first {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
        second = shown().await;
    }
    assert_ne!(second, first);
    fs::write(place.file("node.pem"), "-----BEGIN CERTIFICATE-----\nhalf").expect("written");
    server.hang_up();
    for _ in 0..POLLS_MAX {
        if status().await.contains("\"not_taken\":\"") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(shown().await, second);
    let said = status().await;
    assert!(said.contains("\"name\":\"resp certificate\"") && said.contains("\"not_taken\":\"certificate: "), "{said}");
}

#[test]
fn an_open_listener_beyond_loopback_is_refused_with_what_to_add() {
    let place = Place::new();
    let config = place.write_config(&format!("listen = \"0.0.0.0:{}\"", place.resp), "");
    let output = run(&["server", "--config", &config.to_string_lossy()]);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(
        said.contains("add certificate_file and key_file, and password_file or client_authority_file to [resp]"),
        "{said}"
    );
    assert!(!place.file("data").exists(), "nothing was started");
}

#[test]
fn a_taken_port_is_named_before_data_is_opened() {
    let place = Place::new();
    let taken = TcpListener::bind(("127.0.0.1", place.resp)).expect("free");
    let config = place.write_config(&format!("listen = \"127.0.0.1:{}\"", place.resp), "");
    let output = run(&["server", "--config", &config.to_string_lossy()]);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains(&format!("127.0.0.1:{}", place.resp)) && said.contains("change resp.listen"), "{said}");
    assert!(!place.file("data").exists(), "data was opened");
    drop(taken);
}

#[test]
fn a_configuration_can_be_checked_without_starting() {
    let place = Place::new();
    let config = place.with_tls();
    let output = run(&["config", "check", &config.to_string_lossy()]);
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success() && said.ends_with("is valid: node 1 in oslo\n"), "{output:?}");
    let output = run(&["config", "check", "--json", &config.to_string_lossy()]);
    let said: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!((&said["node_id"], &said["region"]), (&1.into(), &"oslo".into()));
}

/// Waits until the catalogue is founded.
async fn begun(place: &Place) {
    connect(place.http).await;
    for _ in 0..POLLS_MAX {
        if place.operate(&["region", "list"]).stdout.windows(6).any(|text| text == b"active") {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("the cluster does not begin");
}

#[tokio::test]
async fn an_invitation_alone_lets_a_node_in_and_each_wrong_one_says_why_at_once() {
    let place = Place::new();
    let _server = Server::start(&place.plain());
    begun(&place).await;
    let invite = |more: &[&str]| place.done(&[&["region", "invite", "kyiv"], more].concat());
    let text = |value: &serde_json::Value, name: &str| value[name].as_str().expect("text").to_owned();
    let (short, back, good) = (invite(&["--expires-s", "1"]), invite(&[]), invite(&[]));
    place.done(&["region", "uninvite", &text(&back, "id")]);
    tokio::time::sleep(Duration::from_millis(1100)).await;
    let good_token = text(&good, "token");
    let mut forged = good_token.clone();
    let other = if forged.ends_with('0') { "1" } else { "0" };
    forged.replace_range(forged.len() - 1.., other);
    for (token, said) in [
        (text(&short, "token"), "the invitation expired"),
        (text(&back, "token"), "the invitation was revoked"),
        (forged, "no such invitation"),
    ] {
        let output = place.join(&token, "kyiv");
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && error.contains(said) && error.contains("create a new token"), "{error}");
        assert!(!place.file("kyiv").exists());
    }
    let config = fs::read_to_string(place.file("node.toml")).expect("text");
    let link = config.lines().find_map(|line| line.strip_prefix("listen = ")).expect("the link").trim_matches('"');
    let output = place.join_at(&good_token, "kyiv", link);
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(error.contains("listen on this address"), "its own machine finds that out first: {error}");
    let output = place.join(&good_token, "kyiv");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(place.file("kyiv").join("node.key").exists());
    // The admitted node never starts, and the others continue to commit changes without it.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let output = place.join(&good_token, "kyiv-again");
    assert!(String::from_utf8_lossy(&output.stderr).contains("was used already, by node"), "{output:?}");

    let listed = place.done(&["region", "invitations"]);
    let listed = listed["invitations"].as_array().expect("a list");
    let mut states: Vec<String> = listed.iter().map(|one| text(one, "state")).collect();
    states.sort_unstable();
    assert_eq!(states, ["expired", "taken_back", "used"]);
    assert!(!serde_json::Value::from(listed.clone()).to_string().contains(&good_token[34..]), "tokens are not shown");
    assert!(place.refused(&["region", "uninvite", &text(&good, "id")]).contains("it cannot be revoked"));
    assert!(place.refused(&["region", "uninvite", "0123456789abcdef"]).contains("no invitation"));
    let node = good["node_id"].to_string();
    assert_eq!(place.done(&["region", "remove-node", &node])["region"], "kyiv");
    assert!(place.refused(&["region", "remove-node", "1"]).contains("the last one in the cluster"));
    assert!(place.refused(&["region", "remove-node", "60"]).contains("no node has the id 60"));
}

/// Sends inline commands and returns the lines of all answers.
async fn ask(port: u16, commands: &str) -> Vec<String> {
    let mut stream = connect(port).await;
    stream.write_all(format!("{commands}\r\nQUIT\r\n").as_bytes()).await.expect("the server reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("answers");
    answer.lines().map(str::to_owned).collect()
}

#[tokio::test]
async fn session_tokens_outlive_one_rotation_of_their_key_and_not_two() {
    let place = Place::new();
    let _server = Server::start(&place.plain());
    begun(&place).await;
    let token = ask(place.resp, "SET k v\r\nSESSION TOKEN").await[2].clone();
    let resume = format!("SESSION RESUME {token}\r\nGET k");
    let rotated = place.done(&["session", "rotate-key"]);
    assert_eq!((&rotated["key_id"], &rotated["cluster"]), (&2.into(), &"test".into()));
    assert_eq!(ask(place.resp, &resume).await[..3], ["+OK", "$1", "v"]);
    let newer = ask(place.resp, "SESSION TOKEN").await[1].clone();
    assert_eq!(place.done(&["session", "rotate-key"])["key_id"], 3);
    let refused = ask(place.resp, &resume).await[0].clone();
    assert!(refused.starts_with("-TOKEN"), "{refused}");
    assert_eq!(ask(place.resp, &format!("SESSION RESUME {newer}")).await[0], "+OK");
}

#[tokio::test]
async fn a_new_password_and_a_new_token_hold_after_sighup_and_an_empty_file_changes_nothing() {
    let place = Place::new();
    let server = Server::start(&place.write_config(
        &format!("listen = \"127.0.0.1:{}\"\npassword_file = \"password\"", place.resp),
        &format!("listen = \"127.0.0.1:{}\"\ntoken_file = \"token\"", place.http),
    ));
    begun(&place).await;
    assert_eq!(ask(place.resp, "AUTH \"the password\"").await[0], "+OK");
    for secret in ["password", "token"] {
        fs::write(place.file(secret), format!("another {secret}\n")).expect("written");
    }
    server.hang_up();
    for _ in 0..POLLS_MAX {
        if ask(place.resp, "AUTH \"another password\"").await[0] == "+OK" {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let old = ask(place.resp, "AUTH \"the password\"").await[0].clone();
    assert!(old.starts_with("-WRONGPASS"), "{old}");
    let files = place.done(&["status"])["files"].to_string();
    assert!(files.contains("http token") && !files.contains("another"), "{files}");
    fs::write(place.file("password"), "\n").expect("written");
    server.hang_up();
    for _ in 0..POLLS_MAX {
        if place.done(&["status"])["files"].to_string().contains("the file's first line is empty") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(ask(place.resp, "AUTH \"another password\"").await[0], "+OK");
    assert!(place.done(&["status"])["files"].to_string().contains("the file's first line is empty"));
}

/// Answers one request for this path with this status, and returns its body.
async fn take(path: &str, server: &tokio::net::TcpListener, status: &str) -> serde_json::Value {
    let (mut stream, _) = server.accept().await.expect("a node that posts");
    let mut request = Vec::new();
    let body = loop {
        assert!(stream.read_buf(&mut request).await.expect("readable") > 0, "the request ended early");
        let end = request.windows(4).position(|four| four == b"\r\n\r\n");
        if let Some(body) = end.and_then(|end| serde_json::from_slice(&request[end + 4..]).ok()) {
            break body;
        }
    };
    let text = String::from_utf8_lossy(&request);
    assert!(text.starts_with(&format!("POST {path} HTTP/1.1\r\n")), "{text}");
    let answer = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    stream.write_all(answer.as_bytes()).await.expect("the node reads");
    body
}

#[tokio::test]
async fn an_alarm_is_posted_until_it_is_taken() {
    let place = Place::new();
    let hook = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/hooks/1", hook.local_addr().expect("it listens"));
    let config = place.plain();
    let text = fs::read_to_string(&config).expect("written before");
    // No disk has so much free space, so the node refuses writes at once.
    let more = format!("[storage]\ndisk_reserve_bytes = 1125899906842624\n[alarms]\nwebhook_url = \"{url}\"\n");
    fs::write(&config, text + &more).expect("written");
    let _server = Server::start(&config);
    let limit = Duration::from_secs(30);
    let refused = tokio::time::timeout(limit, take("/hooks/1", &hook, "503 Busy")).await.expect("an alarm");
    let taken = tokio::time::timeout(limit, take("/hooks/1", &hook, "200 OK")).await.expect("it comes again");
    for alarm in [&refused, &taken] {
        assert_eq!((&alarm["event"], &alarm["alarm"]["id"]), (&"begins".into(), &"disk".into()), "{alarm}");
        assert_eq!((&alarm["region"], &alarm["alarm"]["severity"]), (&"oslo".into(), &"critical".into()));
    }
}

#[tokio::test]
async fn a_followed_write_is_told_to_the_collector() {
    let place = Place::new();
    let collector = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = collector.local_addr().expect("it listens");
    let config = place.plain();
    let text = fs::read_to_string(&config).expect("written before");
    fs::write(&config, format!("{text}[traces]\nurl = \"http://{address}\"\none_in = 1\n")).expect("written");
    let _server = Server::start(&config);
    assert_eq!(ask(place.resp, "SET greeting hello\r\nQUIT\r\n").await, ["+OK", "+OK"]);
    let told = tokio::time::timeout(Duration::from_secs(30), take("/v1/traces", &collector, "200 OK"));
    let told = told.await.expect("spans");
    let spans = told["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().expect("a list").clone();
    let named = |name: &str| spans.iter().find(|span| span["name"] == name).expect(name);
    let (write, journal) = (named("write"), named("journal"));
    assert_eq!((&write["traceId"], &write["spanId"]), (&journal["traceId"], &journal["parentSpanId"]), "{told}");
}
