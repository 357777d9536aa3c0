//! The messages of y-websocket, and the reasons for which the server closes a connection.

use bytes::Bytes;

use crate::encoding::{Malformed, Reader, push_bytes};

/// One binary WebSocket message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Message {
    /// Sync step 1: the sender's state vector, as a request for the edits that it lacks.
    Request(Bytes),
    /// Sync step 2: the update that answers a request.
    Answer(Bytes),
    /// A new edit.
    Update(Bytes),
    /// Cursors and other states of editors.
    Awareness(Bytes),
    /// A request for all such states.
    AwarenessQuery,
}

impl Message {
    pub(crate) fn decode(bytes: &Bytes) -> Result<Message, Malformed> {
        let mut reader = Reader(bytes);
        let kind: fn(Bytes) -> Message = match reader.number()? {
            0 => match reader.number()? {
                0 => Message::Request,
                1 => Message::Answer,
                2 => Message::Update,
                _ => return Err("its sync step is unknown"),
            },
            1 => Message::Awareness,
            3 => return Ok(Message::AwarenessQuery),
            _ => return Err("its type is unknown"),
        };
        let body = bytes.slice_ref(reader.bytes()?);
        reader.end().map(|()| kind(body))
    }

    pub(crate) fn encode(&self) -> Bytes {
        let (mut out, body) = match self {
            Message::Request(body) => (vec![0, 0], body),
            Message::Answer(body) => (vec![0, 1], body),
            Message::Update(body) => (vec![0, 2], body),
            Message::Awareness(body) => (vec![1], body),
            Message::AwarenessQuery => return Bytes::from_static(&[3]),
        };
        push_bytes(body, &mut out);
        out.into()
    }
}

/// Why a connection is closed. y-websocket reconnects unless the code is from 4400 to 4499.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Close {
    #[error("malformed message: {0}; it was not applied")]
    Malformed(Malformed),
    #[error("{0}")]
    Unauthorized(&'static str),
    #[error("{0}")]
    Forbidden(&'static str),
    #[error("the document was deleted")]
    Deleted,
    #[error("{0}; the message was not applied")]
    TooLarge(&'static str),
    #[error("{0}")]
    Retry(String),
}

impl Close {
    pub(crate) fn code(&self) -> u16 {
        match self {
            Close::Malformed(_) => 4400,
            Close::Unauthorized(_) => 4401,
            Close::Forbidden(_) => 4403,
            Close::Deleted => 4404,
            Close::TooLarge(_) => 4413,
            Close::Retry(_) => 1013,
        }
    }

    /// The text, shortened to the 123 bytes that a close frame holds.
    pub(crate) fn reason(&self) -> String {
        let mut reason = self.to_string();
        while reason.len() > 123 {
            reason.pop();
        }
        reason
    }
}

/// The limit of one message from an editor.
pub(crate) const MESSAGE_BYTES_MAX: usize = 4 << 20;
