//! A TCP relay with a delay, which stands for the distance between an edge and a region.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use lc_env::{Clock, RealClock};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// Relays connections to a local port until the process ends. Returns the relay's address.
pub async fn start(port: u16, one_way: Duration) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, port, one_way));
        }
    });
    Ok(address)
}

async fn relay(client: TcpStream, port: u16, one_way: Duration) -> io::Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((from_client, to_client), (from_server, to_server)) = (client.into_split(), server.into_split());
    tokio::join!(delay(from_client, to_server, one_way), delay(from_server, to_client, one_way));
    Ok(())
}

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, one_way: Duration) {
    let (clock, (sender, mut receiver)) = (&RealClock::new(), mpsc::channel(CHUNKS_MAX));
    let read = async move {
        let mut buffer = vec![0; CHUNK_BYTES_MAX];
        while let Ok(length @ 1..) = from.read(&mut buffer).await
            && sender.send((clock.monotonic() + one_way, buffer[..length].to_vec())).await.is_ok()
        {}
    };
    let write = async move {
        while let Some((due, chunk)) = receiver.recv().await {
            if let Some(rest) = due.checked_sub(clock.monotonic()) {
                tokio::time::sleep(rest).await;
            }
            if to.write_all(&chunk).await.is_err() {
                break;
            }
        }
    };
    tokio::join!(read, write);
}

/// At most 16 MiB are in flight in each direction.
const CHUNKS_MAX: usize = 1024;
const CHUNK_BYTES_MAX: usize = 16 * 1024;
