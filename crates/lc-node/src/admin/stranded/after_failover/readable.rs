//! Stored operations as the Redis commands that have the same effect, for people to read.

use std::fmt::Write;

use bytes::Bytes;
use lc_core::Hlc;
use lc_crdt::{Kind, Op};

use super::commands::command_of;

/// The commands of one write. An effect that no command can express is described in parentheses.
pub(super) fn commands(ops: &[&Op], hlc: Hlc) -> Vec<String> {
    let commands: Vec<String> = ops.iter().filter_map(|op| command(op, hlc)).collect();
    match ops.iter().find_map(|op| op.key()) {
        Some(key) if commands.is_empty() => vec![format!("(update the stream metadata of {})", quoted(key))],
        _ => commands,
    }
}

/// `None`: the operation is internal bookkeeping.
pub(in crate::admin) fn command(op: &Op, hlc: Hlc) -> Option<String> {
    if lc_db::CopyMarker::of(op) == Some(lc_db::CopyMarker::Last) {
        return Some(format!("(complete a large COPY or RENAME to {})", quoted(op.key()?)));
    }
    if lc_db::is_bookkeeping(op) {
        return None;
    }
    let joined = |words: Vec<Bytes>| words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ");
    // The journal names a list's element by an internal position, which is neither its index nor its value.
    lc_db::readable_stream_op(op).or_else(|| command_of(op, hlc)).map(joined).or_else(|| match op {
        Op::Put { at, value, .. } if at.kind == Kind::List => {
            Some(format!("(insert or set {} in list {})", quoted(value), quoted(&at.key)))
        }
        Op::Remove { at, .. } if at.kind == Kind::List => {
            Some(format!("(remove an element from list {})", quoted(&at.key)))
        }
        Op::RemoveSpan { key, kind: Kind::List, .. } => Some(format!("(remove elements from list {})", quoted(key))),
        Op::Clear { .. } => Some("FLUSHALL".to_owned()),
        _ => {
            let change = lc_db::json::Change::of(op)?;
            let value = change.value.as_ref().map(|value| format!(": {}", quoted(value))).unwrap_or_default();
            Some(format!("({} {} in {}{value})", change.action.name(), change.path(), quoted(op.key()?)))
        }
    })
}

/// An argument as redis-cli reads it. A long one is cut, and followed by its length.
fn quoted(word: &[u8]) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_graphic() && !b"\"'\\".contains(byte);
    if (1..=ARGUMENT_BYTES_MAX).contains(&word.len()) && word.iter().all(is_plain) {
        return String::from_utf8_lossy(word).into_owned();
    }
    let mut text = String::from('"');
    for chunk in word[..word.len().min(ARGUMENT_BYTES_MAX)].utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' | '\\' => text.extend(['\\', character]),
                _ if character.is_control() => push_escaped(&mut text, character.encode_utf8(&mut [0; 4]).as_bytes()),
                _ => text.push(character),
            }
        }
        push_escaped(&mut text, chunk.invalid());
    }
    text.push('"');
    if word.len() > ARGUMENT_BYTES_MAX {
        let _ = write!(text, "...({} bytes)", word.len());
    }
    text
}

fn push_escaped(text: &mut String, bytes: &[u8]) {
    for byte in bytes {
        let _ = write!(text, "\\x{byte:02x}");
    }
}

const ARGUMENT_BYTES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::quoted;

    #[test]
    fn arguments_are_quoted_escaped_and_cut() {
        assert_eq!([quoted(b"jobs:1"), quoted(b""), quoted("a é".as_bytes())], ["jobs:1", "\"\"", "\"a é\""]);
        assert_eq!(quoted(b"\"\n\xff\\"), r#""\"\x0a\xff\\""#);
        assert_eq!(quoted(&[b'x'; 300]), format!("\"{}\"...(300 bytes)", "x".repeat(256)));
    }
}
