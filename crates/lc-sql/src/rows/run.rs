//! A temporary file of rows. Each has its length in four bytes, and then its values in their stored form.

use lc_sql_txn::TemporaryFile;
use lc_sql_types::{Error, Result, Value, decode_value, encode_value};

use super::Space;

pub(crate) struct Run {
    file: Box<dyn TemporaryFile>,
    /// For each block, the number of its first row, and that row's first value if it is an integer.
    starts: Vec<(usize, i64)>,
    pending: Vec<u8>,
    block_bytes: usize,
    pub len: usize,
    /// The size of the largest block.
    pub largest_bytes: usize,
}

impl Run {
    /// The size of blocks that are read in their order.
    pub const SCANNED: usize = 32 << 10;
    /// The size of blocks that are read for one row.
    pub const SEARCHED: usize = 4 << 10;

    pub fn new(block_bytes: usize, m: &impl Space) -> Result<Run> {
        let file = m.files().ok_or_else(|| Error::internal("there are no temporary files"))?.create()?;
        Ok(Run { file, starts: Vec::new(), pending: Vec::new(), block_bytes, len: 0, largest_bytes: 0 })
    }

    pub fn push<'a>(&mut self, row: impl IntoIterator<Item = &'a Value>) -> Result<()> {
        let (start, mut row) = (self.pending.len(), row.into_iter().peekable());
        if start == 0 {
            self.starts.push((self.len, if let Some(Value::Int(first)) = row.peek() { *first } else { 0 }));
        }
        self.pending.extend([0; 4]);
        row.for_each(|value| encode_value(value, &mut self.pending));
        let length =
            u32::try_from(self.pending.len() - start - 4).map_err(|_| Error::internal("a row exceeds 4 GiB"))?;
        self.pending[start..][..4].copy_from_slice(&length.to_le_bytes());
        self.len += 1;
        if self.pending.len() >= self.block_bytes { self.end_block() } else { Ok(()) }
    }

    fn end_block(&mut self) -> Result<()> {
        self.largest_bytes = self.largest_bytes.max(self.pending.len());
        self.file.append(&self.pending).map(|()| self.pending.clear())
    }

    /// Makes all rows readable.
    pub fn flush(&mut self) -> Result<()> {
        if !self.pending.is_empty() {
            self.end_block()?;
        }
        self.pending = Vec::new();
        Ok(())
    }

    /// The block that has a row, and the numbers of all its rows.
    pub fn block_of(&self, row: usize) -> (usize, std::ops::Range<usize>) {
        let block = self.starts.partition_point(|start| start.0 <= row) - 1;
        (block, self.starts[block].0..self.starts.get(block + 1).map_or(self.len, |next| next.0))
    }
}

/// A position in a run.
#[derive(Default)]
pub(crate) struct RunReader {
    block: Vec<u8>,
    /// The number of the block that follows `block`.
    next_block: usize,
    at: usize,
}

impl RunReader {
    pub fn go_to(&mut self, run: &Run, block: usize) -> Result<()> {
        if self.next_block != block + 1 {
            run.file.read(block, &mut self.block)?;
        }
        (self.next_block, self.at) = (block + 1, 0);
        Ok(())
    }

    /// In a run that is sorted by a hash in its first column, goes to the rows that may have this one.
    pub fn seek(&mut self, run: &Run, hash: i64) -> Result<()> {
        self.go_to(run, run.starts.partition_point(|start| start.1 < hash).saturating_sub(1))
    }

    /// Reads the next row with this hash. False if there is none.
    pub fn next_with(&mut self, run: &Run, hash: i64, row: &mut Vec<Value>) -> Result<bool> {
        while let Some(bytes) = self.next_bytes(run)? {
            let found = decode_value(&mut &*bytes)?.as_int()?;
            if found >= hash {
                row.clear();
                return if found == hash { decode(bytes, row).map(|()| true) } else { Ok(false) };
            }
        }
        Ok(false)
    }

    /// Appends the values of the next row. False at the end.
    pub fn next(&mut self, run: &Run, values: &mut Vec<Value>) -> Result<bool> {
        self.next_bytes(run)?.map_or(Ok(false), |bytes| decode(bytes, values).map(|()| true))
    }

    fn next_bytes(&mut self, run: &Run) -> Result<Option<&[u8]>> {
        if self.at == self.block.len() {
            if self.next_block == run.starts.len() {
                return Ok(None);
            }
            self.go_to(run, self.next_block)?;
        }
        let row = self.block[self.at..]
            .split_first_chunk()
            .and_then(|(length, rest)| rest.get(..u32::from_le_bytes(*length) as usize));
        let row = row.ok_or_else(|| Error::internal("a temporary file is corrupt"))?;
        self.at += 4 + row.len();
        Ok(Some(row))
    }
}

fn decode(mut bytes: &[u8], values: &mut Vec<Value>) -> Result<()> {
    while !bytes.is_empty() {
        values.push(decode_value(&mut bytes)?);
    }
    Ok(())
}
