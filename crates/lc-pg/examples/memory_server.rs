//! `memory_server PORT` serves SQL on loopback, without a cluster. Use it while you work on the language.

use std::error::Error;
use std::net::TcpListener;
use std::time::Duration;

use lc_env::{RealClock, RealRandom};
use lc_pg::MemoryServer;

fn main() -> Result<(), Box<dyn Error>> {
    let port: u16 = std::env::args().nth(1).ok_or("usage: memory_server PORT")?.parse()?;
    let server = MemoryServer::new(RealClock::new(), RealRandom, 256 << 20);
    for stream in TcpListener::bind(("127.0.0.1", port))?.incoming() {
        let (mut stream, mut server) = (stream?, server.clone());
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_millis(250)))?;
        lc_env::spawn_thread_with_stack("sql", lc_sql::STACK_BYTES, move || {
            _ = lc_pg::serve(&mut stream, &mut server)
        })?;
    }
    Ok(())
}
