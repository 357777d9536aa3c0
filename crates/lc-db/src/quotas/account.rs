//! The two kinds of elements of a quota, and their bytes. `docs/formats/quotas.md` specifies them.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::ReplicaId;
use lc_core::limits::REPLICAS_MAX;
use lc_core::wire::{Malformed, Reader, put_varint};

/// Units by replica.
pub(super) type Units = BTreeMap<ReplicaId, u64>;

/// A set of units that never mix with others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Pool {
    /// The units of one creation of a counter.
    Stock { hlc: u64, creator: ReplicaId },
    /// The units of one window of a rate limit.
    Window { start_ms: u64, length_ms: u64 },
}

/// One creation of a counter. It is never changed, so a deletion that saw any use of its pool removes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Definition {
    pub pool: Pool,
    pub shares: Units,
}

/// One replica's totals in one pool. All of them only grow.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Ledger {
    /// The part of its initial share that the replica has taken from this pool.
    pub claimed: u64,
    pub added: u64,
    pub spent: u64,
    /// Units that it has given up after a write-off.
    pub forfeited: u64,
    /// The total of write-offs against it that it has processed.
    pub confirmed: u64,
    pub transferred: Units,
    /// The totals of write-offs against other replicas. Of concurrent write-offs, the highest total counts.
    pub written_off: Units,
}

/// How many units a replica has been using. It guides transfers, and the bound does not depend on it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Demand {
    /// When the account was written, Unix ms.
    pub at_ms: u64,
    /// The units of recent requests at that time, in 256ths, with exponential decay.
    pub recent: u64,
    /// The units of the last request.
    pub last: u64,
    /// The units of a refused request, or 0.
    pub need: u64,
    pub need_at_ms: u64,
}

/// Everything that one replica records about a quota. Only that replica writes it, or after a split its heir.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Account {
    /// The units per window of a rate limit; 0 for a counter.
    pub limit: u64,
    pub demand: Demand,
    pub ledgers: BTreeMap<Pool, Ledger>,
    /// Set if the account has a transfer to this heir that is not stored yet.
    pub unsaved_for: Option<ReplicaId>,
}

impl Definition {
    pub(super) fn total(&self) -> u64 {
        self.shares.values().fold(0, |sum, units| sum.saturating_add(*units))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        self.pool.encode(&mut out);
        encode_units(&self.shares, &mut out);
        out
    }

    pub(super) fn decode(bytes: Bytes) -> Result<Definition, Malformed> {
        let mut reader = Reader::new(bytes);
        reader.version(VERSION, "version of a quota")?;
        let definition = Definition { pool: Pool::decode(&mut reader)?, shares: decode_units(&mut reader)? };
        reader.end("quota").map(|()| definition)
    }
}

impl Account {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        let Demand { at_ms, recent, last, need, need_at_ms } = self.demand;
        for number in [need, need_at_ms, at_ms, recent, last, self.limit, self.ledgers.len() as u64] {
            put_varint(&mut out, number);
        }
        for (pool, ledger) in &self.ledgers {
            pool.encode(&mut out);
            for number in [ledger.claimed, ledger.added, ledger.spent, ledger.forfeited, ledger.confirmed] {
                put_varint(&mut out, number);
            }
            encode_units(&ledger.transferred, &mut out);
            encode_units(&ledger.written_off, &mut out);
        }
        out
    }

    pub(super) fn decode(bytes: Bytes) -> Result<Account, Malformed> {
        let mut reader = Reader::new(bytes);
        reader.version(VERSION, "version of a quota")?;
        let [need, need_at_ms, at_ms, recent, last, limit, count] = numbers(&mut reader)?;
        let mut ledgers = BTreeMap::new();
        for _ in 0..count {
            let pool = Pool::decode(&mut reader)?;
            let [claimed, added, spent, forfeited, confirmed] = numbers(&mut reader)?;
            let (transferred, written_off) = (decode_units(&mut reader)?, decode_units(&mut reader)?);
            ledgers.insert(pool, Ledger { claimed, added, spent, forfeited, confirmed, transferred, written_off });
        }
        reader.end("quota")?;
        Ok(Account { limit, demand: Demand { at_ms, recent, last, need, need_at_ms }, ledgers, unsaved_for: None })
    }

    /// Whether these are the bytes of an account that has just asked for units.
    pub(super) fn is_asking(bytes: &Bytes) -> bool {
        numbers(&mut Reader::new(bytes.clone())).is_ok_and(|[_version, need, need_at_ms, at_ms]: [u64; 4]| {
            Demand { need, need_at_ms, ..Demand::default() }.is_asking(at_ms)
        })
    }
}

impl Pool {
    pub(super) fn encode(self, out: &mut Vec<u8>) {
        let parts = match self {
            Pool::Stock { hlc, creator } => [0, hlc, u64::from(creator.0)],
            Pool::Window { start_ms, length_ms } => [1, start_ms, length_ms],
        };
        parts.into_iter().for_each(|number| put_varint(out, number));
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<Pool, Malformed> {
        match numbers(reader)? {
            [0, hlc, creator] if creator <= u64::from(u16::MAX) => {
                Ok(Pool::Stock { hlc, creator: ReplicaId(creator as u16) })
            }
            [1, start_ms, length_ms] if length_ms > 0 => Ok(Pool::Window { start_ms, length_ms }),
            _ => Err(Malformed::OutOfBounds("pool of a quota")),
        }
    }
}

pub(super) fn numbers<const N: usize>(reader: &mut Reader) -> Result<[u64; N], Malformed> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        *number = reader.varint("quota")?;
    }
    Ok(numbers)
}

fn encode_units(units: &Units, out: &mut Vec<u8>) {
    put_varint(out, units.len() as u64);
    for (replica, units) in units {
        put_varint(out, u64::from(replica.0));
        put_varint(out, *units);
    }
}

fn decode_units(reader: &mut Reader) -> Result<Units, Malformed> {
    let count = reader.bounded(REPLICAS_MAX as u64, "shares")?;
    (0..count)
        .map(|_| Ok((ReplicaId(reader.bounded(u64::from(u16::MAX), "replica")? as u16), reader.varint("share")?)))
        .collect()
}

const VERSION: u8 = 1;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::ReplicaId;

    use super::{Account, Definition, Demand, Ledger, Pool};

    /// Nodes store these bytes, so every later release has to read them.
    const DEFINITION_1: &[u8] = b"\x01\x00\xac\x02\x01\x02\x01\x05\x02\x04";
    const ACCOUNT_1: &[u8] =
        b"\x01\x04\x05\x01\x02\x03\x64\x01\x01\x07\x08\x0a\x0b\x0c\x0d\x0e\x01\x02\x0f\x01\x03\x10";

    #[test]
    fn the_bytes_of_version_1_stay_readable_and_no_part_of_them_decodes() {
        let shares = [(ReplicaId(1), 5), (ReplicaId(2), 4)].into();
        let definition = Definition { pool: Pool::Stock { hlc: 300, creator: ReplicaId(1) }, shares };
        let (transferred, written_off) = ([(ReplicaId(2), 15)].into(), [(ReplicaId(3), 16)].into());
        let ledger =
            Ledger { claimed: 10, added: 11, spent: 12, forfeited: 13, confirmed: 14, transferred, written_off };
        let demand = Demand { at_ms: 1, recent: 2, last: 3, need: 4, need_at_ms: 5 };
        let ledgers = [(Pool::Window { start_ms: 7, length_ms: 8 }, ledger)].into();
        let account = Account { limit: 100, demand, ledgers, unsaved_for: None };
        assert_eq!((&definition.encode()[..], &account.encode()[..]), (DEFINITION_1, ACCOUNT_1));
        assert_eq!(Definition::decode(Bytes::from_static(DEFINITION_1)), Ok(definition));
        assert_eq!(Account::decode(Bytes::from_static(ACCOUNT_1)), Ok(account));
        assert!((0..ACCOUNT_1.len()).all(|end| Account::decode(Bytes::from_static(&ACCOUNT_1[..end])).is_err()));
    }
}
