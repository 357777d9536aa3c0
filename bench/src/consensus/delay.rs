//! A TCP proxy that delays both directions, for etcd's links. It does not limit the bandwidth.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Connects every client of `listener` to a loopback port.
pub async fn serve(listener: TcpListener, port: u16, one_way: Duration) -> io::Result<()> {
    loop {
        let (client, _) = listener.accept().await?;
        // The member may not have started yet. Its peer connects again.
        let Ok(server) = TcpStream::connect(("127.0.0.1", port)).await else { continue };
        client.set_nodelay(true).and(server.set_nodelay(true))?;
        let ((from_client, to_client), (from_server, to_server)) = (client.into_split(), server.into_split());
        tokio::spawn(copy_late(from_client, to_server, one_way));
        tokio::spawn(copy_late(from_server, to_client, one_way));
    }
}

async fn copy_late(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) -> io::Result<()> {
    let (sender, mut receiver) = mpsc::channel(CHUNKS_MAX);
    tokio::spawn(async move {
        let mut buffer = vec![0; CHUNK_BYTES_MAX];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            if sender.send((Instant::now() + delay, buffer[..length].to_vec())).await.is_err() {
                break;
            }
        }
    });
    while let Some((due, chunk)) = receiver.recv().await {
        tokio::time::sleep_until(due).await;
        to.write_all(&chunk).await?;
    }
    Ok(())
}

const CHUNKS_MAX: usize = 4096;
const CHUNK_BYTES_MAX: usize = 64 * 1024;
