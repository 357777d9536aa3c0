//! `COPY ... FROM STDIN` and `COPY ... TO STDOUT`, in the text, CSV and binary formats.

mod decoder;
mod from;
mod options;
mod records;
mod to;

use lc_sql_types::{Result, bail};

pub(crate) use from::CopyIn;
pub(crate) use to::CopyOut;

use crate::schema::{Table, find_column};

/// The first bytes of the binary format. Flags and the length of an extension follow, with 4 bytes each.
const SIGNATURE: &[u8; 11] = b"PGCOPY\n\xff\r\n\0";

/// The control characters that the text format writes as a backslash and a letter.
const ESCAPES: [(u8, u8); 6] = [(8, b'b'), (12, b'f'), (b'\n', b'n'), (b'\r', b'r'), (b'\t', b't'), (11, b'v')];

/// The positions of the listed columns, or else of all that are neither generated nor hidden.
fn positions(table: &Table, names: &[String]) -> Result<Vec<usize>> {
    if names.is_empty() {
        return Ok((0..table.columns.len())
            .filter(|at| !table.columns[*at].is_generated() && !table.columns[*at].hidden)
            .collect());
    }
    let mut positions = Vec::new();
    for name in names {
        let at = find_column(&table.name, &table.columns, name)?;
        if table.columns[at].is_generated() {
            bail!(INVALID_COLUMN_REFERENCE, "column \"{name}\" is a generated column");
        }
        if positions.contains(&at) {
            bail!(DUPLICATE_COLUMN, "column \"{name}\" specified more than once");
        }
        positions.push(at);
    }
    Ok(positions)
}
