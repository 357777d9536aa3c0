//! Parses a client's text within the node's memory limit.

use lc_sql_syntax::{Script, parse_script};
use lc_sql_types::Result;

use crate::memory::Reservation;
use crate::session::State;

/// The statements, and the memory of their trees and of one copy of the text. Keep it as long as any of them.
pub(crate) fn script(session: &State, text: &str) -> Result<(Script, Reservation)> {
    let (mut memory, mut reserved) = (Reservation::new(session.memory()), 0);
    let script = parse_script(text, &mut |bytes| {
        session.check_interrupts()?;
        reserved += bytes;
        memory.grow(bytes).map_err(|error| error.with_hint("Split the statement, or use COPY."))
    })?;
    memory.shrink(reserved.saturating_sub(script.tree_bytes + text.len()));
    Ok((script, memory))
}
