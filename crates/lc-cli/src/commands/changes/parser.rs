//! Splits a node's stream of server-sent events, which arrives in pieces of any size.

/// One complete event.
#[derive(PartialEq, Eq, Debug, Default)]
pub(super) struct Event {
    pub name: String,
    pub id: Option<String>,
    pub data: String,
}

/// The incomplete line and the incomplete event.
#[derive(Default)]
pub(super) struct Parser {
    line: Vec<u8>,
    event: Event,
}

impl Parser {
    /// The events that these bytes complete.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<Vec<Event>, String> {
        let mut events = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(piece);
            if self.line.len() > LINE_BYTES_MAX {
                return Err(format!("an event exceeds {LINE_BYTES_MAX} bytes"));
            }
            if !piece.ends_with(b"\n") {
                continue;
            }
            let line = String::from_utf8(std::mem::take(&mut self.line)).map_err(|_| "an event is not UTF-8")?;
            match line.trim_end().split_once(": ") {
                Some(("event", name)) => name.clone_into(&mut self.event.name),
                Some(("id", id)) => self.event.id = Some(id.to_owned()),
                Some(("data", data)) => data.clone_into(&mut self.event.data),
                None if line.trim_end().is_empty() && !self.event.data.is_empty() => {
                    events.push(std::mem::take(&mut self.event));
                }
                _ => {}
            }
        }
        Ok(events)
    }
}

/// More than the largest value takes if JSON escapes every byte.
const LINE_BYTES_MAX: usize = 128 << 20;

#[cfg(test)]
mod tests {
    use super::{Event, Parser};

    #[test]
    fn pieces_of_any_size_give_the_same_events_and_an_unfinished_event_gives_no_cursor() {
        let text =
            "event: a\nid: 1\ndata: {\"é\": 1}\n\n: comment\n\nevent: b\ndata: {}\n\nevent: c\nid: 2\ndata: {}\n";
        let event = |name: &str, id: Option<&str>, data: &str| Event {
            name: name.to_owned(),
            id: id.map(str::to_owned),
            data: data.to_owned(),
        };
        for size in 1..=text.len() {
            let mut parser = Parser::default();
            let pieces = text.as_bytes().chunks(size);
            let events: Vec<Event> = pieces.flat_map(|piece| parser.push(piece).expect("valid")).collect();
            assert_eq!(events, [event("a", Some("1"), "{\"é\": 1}"), event("b", None, "{}")]);
        }
    }
}
