//! A link's second stream in each direction, from version 16 on. It has priority over the main stream, and carries small
//! frames without compression while that one has a [backlog](crate::backlog).

use std::convert::Infallible;

use bytes::Bytes;
use quinn::{Connection, RecvStream};

use crate::error::Error;
use crate::node::Node;
use crate::peer::{Counters, Peer};
use crate::session::{deliver, read_exact};

pub(crate) const URGENT_FRAME_BYTES_MAX: usize = 64 * 1024;
/// Further frames take the main stream.
pub(crate) const URGENT_QUEUE_BYTES_MAX: usize = 256 * 1024;

/// Opens the stream at the first urgent frame.
pub(crate) async fn write_urgent(peer: &Peer, connection: &Connection) -> Result<Infallible, Error> {
    peer.urgent.filled().await;
    let (mut out, mut burst) = (connection.open_uni().await?, Vec::new());
    // Fails only for a closed stream, which the next write reports.
    let _ = out.set_priority(1);
    loop {
        peer.urgent.filled().await;
        peer.urgent.take(URGENT_FRAME_BYTES_MAX, &mut burst);
        let mut bytes = Vec::new();
        for frame in &burst {
            bytes.extend((frame.len() as u32).to_le_bytes().iter().chain(frame));
            Counters::count(&peer.counters.sent_frames, 1);
            Counters::count(&peer.counters.sent_raw_bytes, frame.len());
        }
        Counters::count(&peer.counters.sent_compressed_bytes, bytes.len());
        out.write_chunk(bytes.into()).await?;
        peer.urgent.release(&burst);
        burst.clear();
    }
}

pub(crate) async fn read_urgent(node: &Node, peer: &Peer, connection: &Connection) -> Result<Infallible, Error> {
    let mut input = connection.accept_uni().await?;
    loop {
        let frame = next_frame(&mut input).await?;
        Counters::count(&peer.counters.received_compressed_bytes, frame.len() + size_of::<u32>());
        deliver(node, peer, frame).await?;
    }
}

async fn next_frame(input: &mut RecvStream) -> Result<Bytes, Error> {
    let mut length = [0; 4];
    read_exact(input, &mut length).await?;
    let length = u32::from_le_bytes(length) as usize;
    if length > URGENT_FRAME_BYTES_MAX {
        let reason = format!("an urgent frame has {length} bytes; the limit is {URGENT_FRAME_BYTES_MAX}");
        return Err(Error::Malformed { reason });
    }
    let mut frame = vec![0; length];
    read_exact(input, &mut frame).await?;
    Ok(frame.into())
}
