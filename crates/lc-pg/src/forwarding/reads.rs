//! Recognizes the requests that cannot write, whose outcome is known even without a primary.

use lc_sql::Session;
use lc_sql_types::Result;
use pgwire::messages::extendedquery::{Bind, Execute, Parse};
use pgwire::messages::simplequery::Query;

use crate::client::{decode, first_message, in_utf8};

/// Whether the messages run only queries that change no rows.
pub(super) fn only_reads(session: &mut Session, mut input: &[u8]) -> Result<bool> {
    let (mut parsed, mut bound) = (None, None);
    while let Some(message) = first_message(input)? {
        input = &input[message.len()..];
        let message = &*in_utf8(message, session.encoding())?;
        let is_read = match message[0] {
            b'Q' => session.text_only_reads(&decode::<Query>(message)?.query)?,
            b'P' => {
                let Parse { name, query, .. } = decode(message)?;
                parsed = Some(name.unwrap_or_default());
                session.text_only_reads(&query)?
            }
            b'B' => {
                let Bind { statement_name, portal_name, .. } = decode(message)?;
                let name = statement_name.unwrap_or_default();
                bound = Some(portal_name);
                parsed.as_ref() == Some(&name) || session.statement_only_reads(&name)?
            }
            b'E' => bound == Some(decode::<Execute>(message)?.name),
            kind => matches!(kind, b'D' | b'C' | b'H' | b'S'),
        };
        if !is_read {
            return Ok(false);
        }
    }
    Ok(true)
}
