//! Chooses the messages that may go to a primary outside the placement of the client's restricted tables.

use lc_sql::{Border, Session};
use lc_sql_types::Result;
use pgwire::messages::extendedquery::{Bind, Describe, Parse};
use pgwire::messages::simplequery::Query;

use crate::backend::Phase;
use crate::client::{decode, first_message, in_utf8};

/// The length of the first messages that may be sent. They execute one statement, because its DDL can move the border.
/// An error refuses the first message, and 0 means that the primary would ignore it.
pub(super) fn admitted(session: &mut Session, border: &Border, phase: Phase, input: &[u8]) -> Result<usize> {
    let (mut length, mut has_executed, mut parsed) = (0, false, None);
    while let Some(message) = first_message(&input[length..])? {
        let is_ignored = match message[0] {
            b'd' | b'c' | b'f' => !matches!(phase, Phase::SimpleCopy | Phase::ExtendedCopy),
            kind => phase == Phase::Skipping && kind != b'S',
        };
        if is_ignored || has_executed && matches!(message[0], b'Q' | b'P' | b'B' | b'd') {
            break;
        }
        match check(session, border, message, &mut parsed) {
            Err(_) if length > 0 => break,
            outcome => outcome?,
        }
        has_executed |= matches!(message[0], b'E' | b'c' | b'f');
        length += message.len();
    }
    Ok(length)
}

/// `parsed` names the statement of the last `Parse`, which the session does not have yet.
fn check(session: &mut Session, border: &Border, message: &[u8], parsed: &mut Option<String>) -> Result<()> {
    let message = &*in_utf8(message, session.encoding())?;
    let name = match message[0] {
        b'Q' => return session.check_text(border, &decode::<Query>(message)?.query),
        b'P' => {
            let Parse { name, query, .. } = decode(message)?;
            *parsed = Some(name.unwrap_or_default());
            return session.check_text(border, &query);
        }
        b'B' => decode::<Bind>(message)?.statement_name.unwrap_or_default(),
        b'D' if message.get(5) == Some(&b'S') => decode::<Describe>(message)?.name.unwrap_or_default(),
        _ => return Ok(()),
    };
    if parsed.as_ref() == Some(&name) { Ok(()) } else { session.check_statement(border, &name) }
}
