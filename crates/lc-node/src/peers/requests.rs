//! Requests to peers: their numbers, timeouts and cancellation. A request and its reply are `tag, number varint, body`.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_core::NodeId;
use lc_core::wire::{Malformed, Reader, put_varint};
use lc_member::{Label, Outgoing};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Timeout;

use super::Tag;
use crate::Node;

/// A request to one peer.
pub(crate) struct PeerRequest<'a> {
    pub to: u16,
    pub tag: Tag,
    pub body: &'a [u8],
    /// The clients' data in the body, for the placement check.
    pub label: Label,
    /// Counts from the moment of sending.
    pub timeout: Duration,
}

impl PeerRequest<'_> {
    /// Sends the request once. `None` means that it has not left this node, so it is not executed.
    pub(crate) fn send(self, node: &Node) -> Option<PendingReply<'_>> {
        let (outgoing, pending) = node.peer_requests.register(self);
        (!node.drills.away.is_away() && node.send_frame(outgoing)).then_some(pending)
    }
}

/// The requests that wait for a reply.
pub(crate) struct PeerRequests {
    next_number: AtomicU64,
    /// By peer and number, so that only the node that was asked can reply.
    waiting: Mutex<HashMap<(u16, u64), oneshot::Sender<Bytes>>>,
}

impl PeerRequests {
    /// `first_number` must be random, so that a late reply from before a restart matches no new request.
    pub(crate) fn new(first_number: u64) -> PeerRequests {
        PeerRequests { next_number: AtomicU64::new(first_number), waiting: Mutex::default() }
    }

    fn register(&self, request: PeerRequest<'_>) -> (Outgoing, PendingReply<'_>) {
        let PeerRequest { to, tag, body, label, timeout } = request;
        let (number, (sender, receiver)) = (self.next_number.fetch_add(1, Ordering::Relaxed), oneshot::channel());
        self.waiting.lock().insert((to, number), sender);
        let reply = Box::pin(tokio::time::timeout(timeout, receiver));
        let pending = PendingReply { requests: self, key: (to, number), reply };
        (Outgoing { to: NodeId(to), frame: encode(tag, number, body), label }, pending)
    }

    /// Ignores a reply that nobody waits for.
    pub(super) fn on_reply(&self, from: u16, frame: &Bytes) -> Result<(), Malformed> {
        let (number, body) = decode(frame)?;
        if let Some(sender) = self.waiting.lock().remove(&(from, number)) {
            let _ = sender.send(body);
        }
        Ok(())
    }
}

/// A request that was sent. Dropping this ends the wait; the peer may still execute the request.
pub(crate) struct PendingReply<'a> {
    requests: &'a PeerRequests,
    key: (u16, u64),
    reply: Pin<Box<Timeout<oneshot::Receiver<Bytes>>>>,
}

impl PendingReply<'_> {
    /// The reply's body, or `None` after the timeout.
    pub(crate) async fn wait(mut self) -> Option<Bytes> {
        self.reply.as_mut().await.ok()?.ok()
    }
}

impl Drop for PendingReply<'_> {
    fn drop(&mut self) {
        self.requests.waiting.lock().remove(&self.key);
    }
}

/// A peer that waits for this node's reply.
pub(crate) struct Requester {
    pub peer: u16,
    number: u64,
    reply_tag: Tag,
}

impl Requester {
    /// Splits a request's frame into its sender and its body.
    pub(super) fn read(peer: u16, frame: &Bytes, reply_tag: Tag) -> Result<(Requester, Bytes), Malformed> {
        decode(frame).map(|(number, body)| (Requester { peer, number, reply_tag }, body))
    }

    /// `label` names the clients' data in the body, for the placement check.
    pub(crate) fn reply(self, node: &Node, body: &[u8], label: Label) {
        node.send(vec![Outgoing { to: NodeId(self.peer), frame: encode(self.reply_tag, self.number, body), label }]);
    }
}

fn encode(tag: Tag, number: u64, body: &[u8]) -> Bytes {
    let mut frame = vec![tag as u8];
    put_varint(&mut frame, number);
    frame.extend_from_slice(body);
    frame.into()
}

fn decode(frame: &Bytes) -> Result<(u64, Bytes), Malformed> {
    let mut reader = Reader::new(frame.clone());
    reader.byte("frame tag")?;
    Ok((reader.varint("request number")?, reader.rest()))
}

/// The tag and the longest number.
pub(crate) const HEAD_BYTES_MAX: usize = 11;

#[cfg(test)]
mod tests {
    use super::{Bytes, Duration, Label, PeerRequest, PeerRequests, Tag, encode};

    fn request(to: u16) -> PeerRequest<'static> {
        PeerRequest { to, tag: Tag::Command, body: b"body", label: Label::AnyTable, timeout: Duration::from_secs(2) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_reply_counts_only_with_its_number_and_from_the_node_that_was_asked() {
        let requests = PeerRequests::new(300);
        let ((sent, first), (_, second)) = (requests.register(request(2)), requests.register(request(2)));
        assert_eq!((sent.to.0, &sent.frame[..], sent.label), (2, &b"\x16\xac\x02body"[..], Label::AnyTable));
        assert!(requests.on_reply(2, &Bytes::from_static(b"\x17\xac")).is_err());
        for (from, number, body) in [(3, 300, "other"), (2, 301, "second"), (2, 300, "first"), (2, 300, "again")] {
            requests.on_reply(from, &encode(Tag::CommandReply, number, body.as_bytes())).expect("a valid frame");
        }
        assert_eq!([first.wait().await, second.wait().await], ["first", "second"].map(|it| Some(Bytes::from(it))));
    }

    #[tokio::test(start_paused = true)]
    async fn timeouts_count_from_sending_and_ended_requests_leave_nothing_behind() {
        let requests = PeerRequests::new(u64::MAX);
        let [cancelled, first, second] = [1, 2, 3].map(|to| requests.register(request(to)).1);
        drop(cancelled);
        assert_eq!(requests.waiting.lock().len(), 2);
        let both = async { (first.wait().await, second.wait().await) };
        assert_eq!(tokio::time::timeout(Duration::from_secs(3), both).await, Ok((None, None)));
        assert!(requests.waiting.lock().is_empty());
    }
}
