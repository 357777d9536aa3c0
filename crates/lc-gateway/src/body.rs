//! The bodies of requests and responses.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Frame, Incoming, SizeHint};

use crate::destination::Lease;

/// A body in either direction.
pub(crate) enum Body {
    /// In memory, so that it can be sent again.
    Full(Bytes),
    /// Streamed from the client. The flag is set whenever the upload makes progress.
    Upload(Incoming, Arc<AtomicBool>),
    /// Streamed from a destination.
    Download(Download),
}

/// The body of a response. Its connection returns to the pool if the body was read to the end.
pub(crate) struct Download {
    body: Incoming,
    lease: Option<Lease>,
    is_complete: bool,
}

impl Body {
    pub(crate) fn download(body: Incoming, lease: Option<Lease>) -> Body {
        Body::Download(Download { body, lease, is_complete: false })
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        let is_complete = self.is_complete || hyper::body::Body::is_end_stream(&self.body);
        if let Some(lease) = self.lease.take().filter(|_| is_complete) {
            lease.release();
        }
    }
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        Poll::Ready(match self.get_mut() {
            Body::Full(bytes) => (!bytes.is_empty()).then(|| Ok(Frame::data(std::mem::take(bytes)))),
            Body::Upload(body, has_progressed) => {
                let frame = ready!(Pin::new(body).poll_frame(context));
                has_progressed.store(true, Ordering::Relaxed);
                frame
            }
            Body::Download(download) => {
                let frame = ready!(Pin::new(&mut download.body).poll_frame(context));
                download.is_complete = frame.is_none();
                frame
            }
        })
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Body::Full(bytes) => bytes.is_empty(),
            Body::Upload(body, _) | Body::Download(Download { body, .. }) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Body::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Body::Upload(body, _) | Body::Download(Download { body, .. }) => body.size_hint(),
        }
    }
}
