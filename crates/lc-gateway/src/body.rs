//! The bodies of requests and responses.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Frame, Incoming, SizeHint};

use crate::destination::Lease;
use crate::refusal::Refusal;
use crate::shares::Share;

/// A body in either direction.
pub(crate) enum Body {
    /// In memory, so that it can be sent again.
    Full(Bytes),
    /// Streamed from the client.
    Upload(Box<Upload>),
    /// Streamed from a destination.
    Download(Download),
}

/// The body of a request that is not in memory as a whole.
pub(crate) struct Upload {
    /// The bytes that were read ahead.
    start: Bytes,
    rest: Incoming,
    pub progress: Arc<Progress>,
    /// Its place among the uploads that the application receives.
    pub share: Option<Share>,
}

/// Tells whether a silent upload waits for its client or for its destination.
#[derive(Default)]
pub(crate) struct Progress {
    /// Set whenever the destination takes a part of the body.
    pub has_moved: AtomicBool,
    pub waits_for_client: AtomicBool,
}

/// The body of a response. Its connection returns to the pool if the body was read to the end.
pub(crate) struct Download {
    body: Incoming,
    lease: Option<Lease>,
    is_complete: bool,
    /// The request's place among the application's workers.
    pub worker: Option<Share>,
}

impl Body {
    pub(crate) fn upload(rest: Incoming) -> Body {
        match rest.is_end_stream() {
            true => Body::Full(Bytes::new()),
            false => {
                Body::Upload(Box::new(Upload { start: Bytes::new(), rest, progress: Arc::default(), share: None }))
            }
        }
    }

    /// Reads the start of an upload, so that a slow client does not occupy the application. A small body is then in
    /// memory as a whole, and can be sent again. Cancelling loses bytes.
    pub(crate) async fn read_ahead(&mut self, pause_max: Duration) -> Result<(), Refusal> {
        let Body::Upload(upload) = self else { return Ok(()) };
        let mut start = Vec::from(std::mem::take(&mut upload.start));
        while !upload.rest.is_end_stream() {
            if start.len() > READ_AHEAD_BYTES {
                upload.start = start.into();
                return Ok(());
            }
            match tokio::time::timeout(pause_max, upload.rest.frame()).await {
                Ok(Some(Ok(frame))) => start.extend_from_slice(&frame.into_data().unwrap_or_default()),
                // An HTTP/2 stream can end before its stated length.
                Ok(None) if upload.rest.size_hint().lower() == 0 => break,
                _ => return Err(Refusal::BadRequest),
            }
        }
        *self = Body::Full(start.into());
        Ok(())
    }

    pub(crate) fn download(body: Incoming, lease: Option<Lease>) -> Body {
        Body::Download(Download { body, lease, is_complete: false, worker: None })
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        let is_complete = self.is_complete || self.body.is_end_stream();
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
            Body::Upload(upload) => {
                let polled = match upload.start.is_empty() {
                    true => Pin::new(&mut upload.rest).poll_frame(context),
                    false => Poll::Ready(Some(Ok(Frame::data(std::mem::take(&mut upload.start))))),
                };
                upload.progress.waits_for_client.store(polled.is_pending(), Ordering::Relaxed);
                let frame = ready!(polled);
                upload.progress.has_moved.store(true, Ordering::Relaxed);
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
            Body::Upload(upload) => upload.start.is_empty() && upload.rest.is_end_stream(),
            Body::Download(download) => download.body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Body::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Body::Upload(upload) => match upload.rest.size_hint().exact() {
                Some(rest) => SizeHint::with_exact(upload.start.len() as u64 + rest),
                None => SizeHint::new(),
            },
            Body::Download(download) => download.body.size_hint(),
        }
    }
}

const READ_AHEAD_BYTES: usize = 64 * 1024;
