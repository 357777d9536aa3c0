//! The encoding of a reply between shards. Unlike that between regions, it keeps the kind of every error that a client
//! can get, and it allows the deep replies of scripts.

use lc_core::wire::{Malformed, Reader, put_bytes};

use super::{decode_within, tagged_bytes, text};
use crate::{Error, Reply};

impl Reply {
    /// Appends its bytes.
    pub fn encode_for_shard(&self, out: &mut Vec<u8>) {
        match self {
            Reply::Error(Error::NoPerm(why)) => tagged_bytes(NO_PERM, why.as_bytes(), out),
            Reply::Error(Error::DiskFull(why)) => tagged_bytes(DISK_FULL, why.as_bytes(), out),
            Reply::Error(Error::Elsewhere { table, held_by, here }) => {
                out.push(ELSEWHERE);
                [table, held_by, here].into_iter().for_each(|text| put_bytes(out, text.as_bytes()));
            }
            other => {
                out.push(OTHER);
                other.encode(out);
            }
        }
    }

    /// Reads the output of [`Reply::encode_for_shard`].
    pub fn decode_from_shard(reader: &mut Reader) -> Result<Reply, Malformed> {
        let error = match reader.byte("reply tag")? {
            OTHER => return decode_within(reader, DEPTH_MAX),
            NO_PERM => Error::NoPerm(text(reader, "error text")?),
            DISK_FULL => Error::DiskFull(text(reader, "error text")?),
            ELSEWHERE => {
                let mut next = || text(reader, "error text").map(String::into_boxed_str);
                Error::Elsewhere { table: next()?, held_by: next()?, here: next()? }
            }
            _ => return Err(Malformed::Unknown("reply tag")),
        };
        Ok(Reply::Error(error))
    }
}

const OTHER: u8 = 0;
const NO_PERM: u8 = 1;
const DISK_FULL: u8 = 2;
const ELSEWHERE: u8 = 3;
/// More than a script can return.
const DEPTH_MAX: usize = 128;
