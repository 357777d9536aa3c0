//! A client of the simple query protocol, connected to a `MemoryServer` in this process.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use bytes::{Buf, BufMut, Bytes};
use lc_pg::{MemoryServer, Stream};
use lc_sql_types::{FIRST_USER_OID, Type};
use serde_json::{Value, json};

pub struct Connection(UnixStream);

struct ServerEnd(UnixStream);

impl Connection {
    pub fn open(server: &MemoryServer, database: &str) -> Connection {
        let (ours, theirs) = UnixStream::pair().expect("a pair of sockets");
        let mut server = server.clone();
        let serve = move || _ = lc_pg::serve(&mut ServerEnd(theirs), &mut server);
        lc_env::spawn_thread_with_stack("sql", lc_sql::STACK_BYTES, serve).expect("a thread");
        let mut connection = Connection(ours);
        connection.send(b"", format!("\0\x03\0\0user\0default\0database\0{database}\0\0").as_bytes());
        let (outcome, message) = connection.outcome("");
        assert!(outcome.get("error").is_none(), "{message}");
        connection
    }

    /// The last outcome of these statements, in the form of `outcome` in tests/sql/differences.py, and an error's message.
    pub fn run(&mut self, sql: &str, copy_data: &str) -> (Value, String) {
        self.send(b"Q", format!("{sql}\0").as_bytes());
        self.outcome(copy_data)
    }

    fn outcome(&mut self, copy_data: &str) -> (Value, String) {
        let (mut last, mut message) = (Value::Null, String::new());
        let (mut columns, mut rows) = (Vec::new(), Vec::new());
        loop {
            match self.receive() {
                (b'T', mut body) => columns = (0..body.get_u16()).map(|_| column(&mut body)).collect(),
                (b'D', mut body) => rows.push((0..body.get_u16()).map(|_| value(&mut body)).collect()),
                (b'd', body) => rows.push(json!(String::from_utf8_lossy(&body))),
                (b'G', _) => {
                    self.send(b"d", copy_data.as_bytes());
                    self.send(b"c", b"");
                }
                (b'C' | b'I', mut body) => {
                    let (names, types): (Vec<String>, Vec<u32>) = columns.drain(..).unzip();
                    let rows: Vec<Value> = std::mem::take(&mut rows);
                    last = json!({ "tag": text(&mut body), "names": names, "types": types, "rows": rows });
                }
                (b'E', body) => {
                    last = json!({ "error": b"CPn".map(|code| field(&body, code)) });
                    message = field(&body, b'M');
                }
                (b'Z', _) => return (last, message),
                _ => {}
            }
        }
    }

    pub fn send(&mut self, tag: &[u8], body: &[u8]) {
        let mut message = tag.to_vec();
        message.put_u32(body.len() as u32 + 4);
        message.put_slice(body);
        self.0.write_all(&message).expect("the server reads");
    }

    pub fn receive(&mut self) -> (u8, Bytes) {
        let mut head = [0; 5];
        self.0.read_exact(&mut head).expect("the server answers");
        let mut body = vec![0; (&head[1..]).get_u32() as usize - 4];
        self.0.read_exact(&mut body).expect("a whole message");
        (head[0], body.into())
    }
}

/// A column's name and type. The servers number the types of users and extensions differently.
fn column(body: &mut Bytes) -> (String, u32) {
    let (name, description) = (text(body), body.split_to(18));
    let oid = (&description[6..]).get_u32();
    (name, if oid < Type::CITEXT.oid() { oid } else { FIRST_USER_OID })
}

fn value(body: &mut Bytes) -> Value {
    usize::try_from(body.get_i32()).map_or(Value::Null, |length| json!(String::from_utf8_lossy(&body.split_to(length))))
}

fn text(body: &mut Bytes) -> String {
    let taken = body.split_to(body.iter().position(|byte| *byte == 0).map_or(0, |end| end + 1));
    String::from_utf8_lossy(&taken).trim_end_matches('\0').to_owned()
}

pub fn field(error: &[u8], code: u8) -> String {
    let found = error.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[code]));
    String::from_utf8_lossy(found.unwrap_or_default()).into_owned()
}

impl Read for ServerEnd {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for ServerEnd {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.0.flush()
    }
}

impl Stream for ServerEnd {}
