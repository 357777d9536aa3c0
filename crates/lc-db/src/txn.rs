//! Transactions that change records: every change is an op of one entry, and is applied at once so that later reads see
//! it.

use std::cell::Cell as StdCell;

use bytes::Bytes;
use lc_core::limits::{KEY_BYTES_MAX, SIBLINGS_WRITTEN_MAX};
use lc_core::{Dot, Level};
use lc_crdt::{
    Added, Address, Cell, ElementReset, EvictionMarker, Head, Kind, Merge, Number, Op, PlainString, Reset, Rows, Stamp,
    StoredHead, Visible, apply_op, head_of, head_span,
};
use lc_policy::{Primary, Tables, table_of};

use crate::arguments::float;
use crate::coordination::Isolation;
use crate::forwarded_write::kept;
use crate::keyless::{FLUSHED_APART, Scope};
use crate::quotas::QuotaContext;
use crate::reply_scope::ReplyScope;
use crate::view::text_of;
use crate::{AttemptId, Bounds, Capacity, Error, Lookups, Message, Reply, View};

mod across;
mod carried_expiry;
mod copies;
mod dry_run;
mod events;
mod eviction;
mod field_expiry;
mod global_copies;
mod json;
mod key_uses;
mod lists;
mod maps;
mod parts;
mod patches;
mod portable;
mod rewriting;
mod slot_moves;
mod streams;

pub use field_expiry::Removable;
pub use key_uses::KeyUses;
pub use parts::{CopyMarker, Part};
pub(crate) use streams::Kept;

/// One entry being built. If it fails, its owner restores the rows, so a command takes effect as a whole or not at
/// all.
pub struct Txn<'a> {
    rows: &'a mut dyn Rows,
    stamp: Stamp<'a>,
    now_ms: u64,
    seed: u64,
    ops: Vec<Op>,
    tables: Option<&'a Tables>,
    /// The tables even while all are plain: consumer groups also depend on past and upcoming placements.
    pub(crate) catalogue: Option<&'a Tables>,
    level: Level,
    bounds: Bounds,
    /// The budget for data that its commands gather from existing records.
    capacity: Capacity,
    parts: parts::Parts,
    lookups: StdCell<Lookups>,
    messages: Vec<Message>,
    /// The region that executes the write; empty: unknown.
    region: &'a str,
    /// True if any table has ever had a restricted placement.
    pub(crate) has_placements: bool,
    pub(crate) reply_scope: ReplyScope,
    /// See [`crate::ForwardedWrite::stand_ins`].
    pub(crate) stand_ins: Vec<Bytes>,
    /// Whether this node executes the write as the primary for a client of another node.
    pub(crate) is_forwarded: bool,
    /// Set if this is a transaction over several primaries.
    attempt: Option<Box<AttemptId>>,
    pub(crate) isolation: Isolation,
    /// Set while the owner wants to know how the commands use their keys.
    key_uses: Option<Box<KeyUses>>,
    /// True if any table has `partitioned=on` or global fields.
    has_write_rules: bool,
    /// The global copy whose type this entry has set last.
    typed_copy: Option<Bytes>,
    /// The key with an expiry that the next op may write a part of.
    expiring_key: Option<Bytes>,
    /// Set while keyspace notifications are enabled.
    events: Option<Box<events::Events>>,
    quotas: Option<&'a QuotaContext>,
    sources: copies::Sources<'a>,
}

/// The effect of a new string value on the key's expiry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Expiry {
    /// The expiry stays as it is.
    Keep,
    /// The key does not end.
    Never,
    /// The key ends at this moment, Unix ms.
    At(u64),
}

impl<'a> Txn<'a> {
    /// An entry with this stamp, executed at `now_ms` over `rows`.
    #[inline]
    pub fn new(rows: &'a mut dyn Rows, stamp: Stamp<'a>, now_ms: u64, seed: u64) -> Txn<'a> {
        let (bounds, capacity) = (Bounds::default(), Capacity::for_entry());
        let level = Level::FIRST;
        let parts = parts::Parts::default();
        let lookups = StdCell::default();
        let (ops, messages) = (Vec::new(), Vec::new());
        Txn {
            rows,
            stamp,
            now_ms,
            seed,
            ops,
            tables: None,
            catalogue: None,
            level,
            bounds,
            capacity,
            parts,
            lookups,
            messages,
            region: "",
            has_placements: false,
            reply_scope: ReplyScope::default(),
            stand_ins: Vec::new(),
            is_forwarded: false,
            attempt: None,
            isolation: Isolation::Write,
            key_uses: None,
            has_write_rules: false,
            typed_copy: None,
            expiring_key: None,
            events: None,
            quotas: None,
            sources: copies::Sources::default(),
        }
    }

    /// Applies the merge rules of these tables, and the format level of their cluster.
    #[inline]
    pub fn under(mut self, tables: &'a Tables) -> Txn<'a> {
        self.level = tables.level();
        self.catalogue = Some(tables);
        self.has_placements = tables.placement_version() > 0;
        self.has_write_rules = tables.has_write_rules();
        self.tables = tables.affect_views().then_some(tables);
        self
    }

    /// Sets the node's state for quotas.
    #[inline]
    pub fn with_quotas(mut self, quotas: &'a QuotaContext) -> Txn<'a> {
        self.quotas = Some(quotas);
        self
    }

    pub(crate) fn stamp(&self) -> &Stamp<'a> {
        &self.stamp
    }

    /// Sets the size limits for the following writes.
    pub fn bound(&mut self, bounds: Bounds) {
        self.bounds = bounds;
    }

    /// Lets the following commands use the keys that this attempt has locked.
    pub fn set_attempt(&mut self, attempt: Option<AttemptId>) {
        self.attempt = attempt.map(Box::new);
    }

    /// Makes the failover of a key's table keep or discard the whole entry.
    pub fn anchor_at(&mut self, key: &[u8]) {
        if let Some(tables) = self.catalogue {
            self.ops.insert(0, Op::Anchor { table: tables.of_key(key).name.clone().into() });
        }
    }

    /// The size limits for keys and values.
    pub fn bounds(&self) -> &Bounds {
        &self.bounds
    }

    /// The newest format level that every node reads. A command that needs a later level uses the earlier behaviour, or
    /// is refused.
    pub fn level(&self) -> Level {
        self.level
    }

    /// The declared tables; `None`: all of them are plain.
    pub(crate) fn tables(&self) -> Option<&'a Tables> {
        self.tables
    }

    /// Fails unless this node can delete every key of a scope with this entry, although tables have homes.
    pub(crate) fn check_flushes(&self, tables: &Tables, scope: Scope<'_>) -> Result<(), Error> {
        let shares = scope.flushed_shares(tables, self.region)?;
        match crate::primary_of(tables, &shares.iter().map(AsRef::as_ref).collect::<Vec<&[u8]>>())? {
            Primary::Node(node, _) if node != self.stamp.dot.replica.node() => {
                Err(Error::CrossHome(FLUSHED_APART.to_owned()))
            }
            Primary::Changing => Err(Error::NoHome("the primary is changing; nothing was deleted, retry".to_owned())),
            Primary::Node(..) | Primary::Anybody => Ok(()),
        }
    }

    /// Whether the writer is in a remote region.
    pub(crate) fn is_in_remote_region(&self) -> bool {
        self.catalogue.is_some_and(|tables| tables.remotes().contains_key(&self.stamp().dot.replica.node()))
    }

    /// The rule by which values of this key merge.
    pub fn merge_of(&self, key: &[u8]) -> &'a Merge {
        self.tables.map_or(&Merge::Typed, |tables| tables.merge_of(key))
    }

    /// Whether this entry's author had applied a write.
    pub fn saw(&self, dot: Dot) -> bool {
        self.stamp.saw(dot)
    }

    /// Whether the string under a key was written by this entry's author.
    pub(crate) fn has_written(&self, key: &[u8]) -> Result<bool, Error> {
        let head = self.view().head(key)?;
        let is_own = |dot: Dot| dot.replica == self.stamp.dot.replica;
        Ok(head.is_some_and(|head| head.string.siblings.iter().any(|sibling| is_own(sibling.dot))))
    }

    /// The records, with this entry's earlier ops applied.
    pub fn view(&self) -> View<'_> {
        let view = View::new(self.rows, self.now_ms, self.seed.wrapping_add(self.ops.len() as u64))
            .with_capacity(&self.capacity);
        let view = view.with_quotas(self.quotas);
        match self.tables {
            Some(tables) => {
                let view = view.under(tables).unlisting(&self.reply_scope.unlisted).routed_by(&self.stand_ins);
                view.in_attempt(self.attempt.as_deref()).isolated(self.isolation).forwarded(self.is_forwarded)
            }
            None => view,
        }
    }

    /// Reads a key for a command that answers or stores what the key holds. `INFO` counts whether the key existed; as in Redis, it does not count
    /// the other reads of a writing command.
    pub fn look_up<T>(&self, read: impl FnOnce(&View<'_>) -> Result<T, Error>) -> Result<T, Error> {
        let view = self.view();
        let outcome = read(&view);
        self.add_lookups(view.lookups());
        outcome
    }

    /// Adds the lookups of a command that is a part of this entry.
    pub(crate) fn add_lookups(&self, others: Lookups) {
        let mut lookups = self.lookups.get();
        lookups.add(others);
        self.lookups.set(lookups);
    }

    /// How many of the keys read by [`Txn::look_up`] existed.
    pub fn lookups(&self) -> Lookups {
        self.lookups.get()
    }

    /// Keeps a message until the write is kept.
    pub(crate) fn publish(&mut self, message: Message) {
        self.messages.push(message);
    }

    /// The messages to be published once the write is kept.
    pub fn take_messages(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.messages)
    }

    /// Unix milliseconds of this moment.
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// The ops so far; if there are none, nothing is written.
    #[inline]
    pub fn into_ops(self) -> Vec<Op> {
        self.ops
    }

    /// The number of ops so far.
    pub fn op_count(&self) -> usize {
        self.ops.len()
    }

    /// The numbers of ops and of messages so far.
    pub(crate) fn extent(&self) -> (usize, usize) {
        (self.ops.len(), self.messages.len())
    }

    /// The bytes of names and values in the ops and messages that came after an earlier [`Txn::extent`].
    pub(crate) fn bytes_since(&self, (ops, messages): (usize, usize)) -> usize {
        let of_ops = self.ops[ops..].iter().map(|op| match op {
            Op::Put { at, value, .. } | Op::PutOver { at, value, .. } => at.key.len() + at.field.len() + value.len(),
            Op::Add { at, .. } | Op::Remove { at, .. } => at.key.len() + at.field.len(),
            other => other.key().map_or(0, Bytes::len),
        });
        of_ops
            .chain(self.messages[messages..].iter().map(|message| message.channel.len() + message.payload.len()))
            .sum()
    }

    /// Performs the size checks of [`Txn::set_string`] for this key and value, before anything is changed.
    pub fn check_string(&self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.check_key(key)?;
        check("value", value.len(), self.bounds.value_bytes_max)
    }

    /// Counts a value against the budget before it is written, which copies it several times.
    fn charge_value(&self, value: &[u8]) -> Result<(), Error> {
        match value.len() / WRITTEN_BYTES_PER_LOOKUP {
            0 => Ok(()),
            lookups => Ok(self.view().charge(lookups)?),
        }
    }

    /// Sets a string, whatever the key held before.
    pub fn set_string(&mut self, key: &[u8], value: &[u8], expiry: Expiry) -> Result<(), Error> {
        self.check_string(key, value)?;
        self.charge_value(value)?;
        if !matches!(expiry, Expiry::At(_))
            && matches!(self.merge_of(key), Merge::Typed | Merge::Lww)
            && let Some(plain) = PlainString::read(self.rows, &self.stamp, key)?
        {
            self.rows.touched(Some(key));
            plain.put(self.rows, &self.stamp, value);
            let (at, value) = (Address::string(Bytes::copy_from_slice(key)), Bytes::copy_from_slice(value));
            return self.record(Op::Put { at, value, expires_ms: None, resets: Vec::new() });
        }
        let mut stored = self.prepare(key)?;
        let expires_ms = match expiry {
            Expiry::Keep => stored.head.expires_ms(),
            Expiry::Never => None,
            Expiry::At(ms) => Some(ms),
        };
        if stored.head.has_elements() {
            self.delete(key)?;
            stored = StoredHead::read(self.rows, key)?;
        }
        self.view().charge_parsing(self.merge_of(key), value.len())?;
        match replaced_by(self.merge_of(key), &stored.head, key, value)? {
            Replaced::All => self.put_string(stored, key, value, expires_ms),
            Replaced::These(over) => {
                // A value that loses at once leaves the key's expiry as it is.
                let expires_ms = if over.loses { stored.head.expires_ms() } else { expires_ms };
                self.put_over(stored, key, value, expires_ms, over.dots)
            }
        }
    }

    /// Sets a string in place of exactly the values in `over`, whatever the table's rule; all others stay beside it.
    pub fn resolve(&mut self, key: &[u8], over: &[Dot], value: &[u8], expiry: Expiry) -> Result<(), Error> {
        self.check_string(key, value)?;
        self.charge_value(value)?;
        self.view().charge_parsing(self.merge_of(key), value.len())?;
        self.merge_of(key).check_value(value).map_err(Error::caller)?;
        let stored = self.prepare(key)?;
        let expires_ms = match expiry {
            Expiry::Keep => stored.head.expires_ms(),
            Expiry::Never => None,
            Expiry::At(ms) => Some(ms),
        };
        self.put_over(stored, key, value, expires_ms, over.to_vec())
    }

    /// Replaces the siblings and increments of a string by the single value that readers see. Returns whether there was
    /// anything to replace.
    pub fn collapse(&mut self, key: &[u8]) -> Result<bool, Error> {
        let stored = StoredHead::read(self.rows, key)?;
        if stored.head.string.siblings.len() < 2 && stored.head.string.counts.is_empty() {
            return Ok(false);
        }
        let Some(value) = self.view().string(key)? else { return Ok(false) };
        let (expires_ms, resets) = (stored.head.expires_ms(), stored.head.string.resets());
        let at = Address::string(Bytes::copy_from_slice(key));
        self.emit_on(stored, Op::Collapse { at, value: value.clone(), expires_ms, resets })?;
        Ok(true)
    }

    fn put_string(
        &mut self,
        stored: StoredHead,
        key: &[u8],
        value: &[u8],
        expires_ms: Option<u64>,
    ) -> Result<(), Error> {
        let resets = stored.head.string.resets();
        let at = Address::string(Bytes::copy_from_slice(key));
        self.emit_on(stored, Op::Put { at, value: Bytes::copy_from_slice(value), expires_ms, resets })
    }

    fn put_over(
        &mut self,
        stored: StoredHead,
        key: &[u8],
        value: &[u8],
        expires_ms: Option<u64>,
        over: Vec<Dot>,
    ) -> Result<(), Error> {
        let siblings = &stored.head.string.siblings;
        let left = siblings.iter().filter(|sibling| !over.contains(&sibling.dot)).count();
        if left >= SIBLINGS_WRITTEN_MAX {
            return Err(Error::caller(format!(
                "the key has {} concurrent values, which is the limit for new writes; read them with SIBLINGS and \
                    replace them with RESOLVE",
                siblings.len()
            )));
        }
        let at = Address::string(Bytes::copy_from_slice(key));
        self.emit_on(
            stored,
            Op::PutOver { at, value: Bytes::copy_from_slice(value), expires_ms, over, former: Box::default() },
        )
    }

    /// Parses a fraction to add: as a decimal, or as a float while the cluster has a node that cannot read decimals.
    pub fn fraction(&self, by: &[u8]) -> Result<Number, Error> {
        match self.level >= Level::DECIMALS {
            true => Number::parse_exact(by).map(Number::exact).ok_or(Error::NotFloat),
            false => float(by).map(Number::Float),
        }
    }

    /// Adds to a string counter. The caller has checked that the value is a number and the sum in range.
    pub fn add_string(&mut self, key: &[u8], amount: Number) -> Result<(), Error> {
        if *self.merge_of(key) != Merge::Typed {
            return self.add_as_value(key, amount);
        }
        self.check_key(key)?;
        let stored = self.prepare(key)?;
        if stored.head.has_patches() {
            return self.add_as_value(key, amount);
        }
        let added = self.added(Kind::String, &stored.head.string, amount)?;
        self.emit_on(stored, Op::Add { at: Address::string(Bytes::copy_from_slice(key)), added })
    }

    /// Outside typed tables an increment is a plain write of the sum.
    fn add_as_value(&mut self, key: &[u8], amount: Number) -> Result<(), Error> {
        let current = self.view().string(key)?;
        let sum = text_of(Visible::Number(self.number(current)?.plus(amount)));
        self.set_string(key, &sum, Expiry::Keep)
    }

    /// Performs the checks of [`Txn::put_element`] for these (field, value) pairs, before anything is changed.
    pub fn check_elements<'b>(
        &self,
        key: &[u8],
        kind: Kind,
        elements: impl IntoIterator<Item = (&'b [u8], &'b [u8])>,
    ) -> Result<(), Error> {
        self.check_storable(key, kind, elements)?;
        self.view().head_of_kind(key, kind).map(drop)
    }

    /// The part of [`Txn::check_elements`] that reads no row.
    fn check_storable<'b>(
        &self,
        key: &[u8],
        kind: Kind,
        elements: impl IntoIterator<Item = (&'b [u8], &'b [u8])>,
    ) -> Result<(), Error> {
        self.check_key(key)?;
        self.check_keeps_types(key)?;
        self.check_known(kind)?;
        for (field, value) in elements {
            check("field or member", field.len(), self.bounds.field_bytes_max)?;
            check("value", value.len(), self.bounds.value_bytes_max)?;
        }
        Ok(())
    }

    /// Sets a hash field, adds a set member (empty value) or sets a score (8 bytes, see [`Txn::set_score`]). Returns
    /// whether the element is new.
    pub fn put_element(&mut self, key: &[u8], kind: Kind, field: &[u8], value: &[u8]) -> Result<bool, Error> {
        check("value", value.len(), self.bounds.value_bytes_max)?;
        self.charge_value(value)?;
        self.check_keeps_types(key)?;
        self.check_known(kind)?;
        let (cell, may_expire) = self.prepare_element(key, kind, field)?;
        if may_expire {
            self.clear_field_expiry(key, field)?;
        }
        let at = address(key, kind, field);
        self.emit(Op::Put { at, value: Bytes::copy_from_slice(value), expires_ms: None, resets: cell.resets() })?;
        Ok(cell.is_empty())
    }

    /// Sets the score of a sorted-set member. Returns whether the member is new.
    pub fn set_score(&mut self, key: &[u8], member: &[u8], score: f64) -> Result<bool, Error> {
        self.put_element(key, Kind::Sorted, member, &score.to_bits().to_le_bytes())
    }

    /// Adds to a hash field or a score. The caller has checked the value.
    pub fn add_element(&mut self, key: &[u8], kind: Kind, field: &[u8], amount: Number) -> Result<(), Error> {
        self.check_keeps_types(key)?;
        let (cell, _) = self.prepare_element(key, kind, field)?;
        if *self.merge_of(key) == Merge::Lww {
            return self.add_element_as_value(key, kind, field, &cell, amount);
        }
        let added = self.added(kind, &cell, amount)?;
        self.emit(Op::Add { at: address(key, kind, field), added })?;
        if self.has_write_rules && kind == Kind::Hash { self.add_in_copy(key, field, amount) } else { Ok(()) }
    }

    /// Removes an element. Returns whether it existed. Removing the last element deletes the key with its expiry.
    pub fn remove_element(&mut self, key: &[u8], kind: Kind, field: &[u8]) -> Result<bool, Error> {
        let Some(cell) = self.view().element(key, kind, field)? else { return Ok(false) };
        if self.prepare(key)?.head.length(Kind::FieldExpiry) > 0 && kind == Kind::Hash {
            self.clear_field_expiry(key, field)?;
        }
        self.emit(Op::Remove { at: address(key, kind, field), resets: cell.resets() })?;
        self.end_empty(key)?;
        Ok(true)
    }

    /// Removes fields or members, and returns how many of them existed.
    pub(crate) fn remove_counting(&mut self, key: &[u8], kind: Kind, fields: &[&[u8]]) -> Result<usize, Error> {
        fields.iter().map(|field| self.remove_element(key, kind, field).map(usize::from)).sum()
    }

    /// Deletes a key that has no value left, with its expiry.
    fn end_empty(&mut self, key: &[u8]) -> Result<(), Error> {
        let left = self.view().stored_head(key)?;
        if left.is_some_and(|head| !head.exists()) {
            self.emit(Op::Delete { key: Bytes::copy_from_slice(key), resets: Vec::new() })?;
        }
        Ok(())
    }

    /// Removes elements that the caller has just read, each once. Removing all elements of a key takes a single op.
    pub fn remove_elements(&mut self, key: &[u8], kind: Kind, fields: &[Bytes]) -> Result<(), Error> {
        if fields.is_empty() {
            return Ok(());
        }
        let head = self.view().head(key)?.unwrap_or_default();
        // Values of other types under the key stay, because the caller did not see them.
        let others = Kind::COLLECTIONS.into_iter().any(|other| other != kind && head.length(other) > 0)
            || !head.string.is_empty();
        if !others && fields.len() as u64 == head.length(kind) {
            return self.emit_delete(key);
        }
        self.prepare(key)?;
        for field in fields {
            let resets = self.view().element_unchecked(key, kind, field)?.unwrap_or_default().resets();
            self.emit(Op::Remove { at: address(key, kind, field), resets })?;
        }
        self.end_empty(key)
    }

    /// Deletes a key with all its values. Returns whether it existed and had not expired.
    pub fn delete(&mut self, key: &[u8]) -> Result<bool, Error> {
        let existed = self.view().exists(key)?;
        if let Some(head) = self.view().stored_head(key)? {
            self.check_may_discard(key, &head)?;
            self.emit_delete(key)?;
        }
        Ok(existed)
    }

    /// Sets when a key ends; `None`: never. The caller has checked that it exists.
    pub fn expire(&mut self, key: &[u8], at_ms: Option<u64>) -> Result<(), Error> {
        self.prepare(key)?;
        self.emit(Op::Expire { key: Bytes::copy_from_slice(key), at_ms })
    }

    /// Removes a key that has expired, or a choice of expiry that is left without a key.
    pub fn remove_due(&mut self, key: &[u8]) -> Result<(), Error> {
        let Some(head) = self.view().stored_head(key)? else { return Ok(()) };
        // The due time of a hash may be that of a field.
        let due = if head.exists() { head.expires_ms() } else { head.due_ms() };
        match due.is_some_and(|due_ms| due_ms <= self.now_ms) {
            true if head.is_only_eviction_marker() => self.emit_eviction_marker(key, EvictionMarker::Clear),
            true => self.emit_delete(key),
            false => Ok(()),
        }
    }

    /// Removes every key.
    pub fn clear(&mut self) -> Result<(), Error> {
        // The op removes whatever exists when it is committed, so no key has to stay as it is until then.
        self.in_scope(0, Txn::emit_clear)
    }

    /// The lists of erased keys, to be written again after [`Txn::clear`]. `None` if they are too large: the caller
    /// then deletes the keys one by one, which is refused wherever a clear would be.
    pub(crate) fn saved_erasure_lists(&self) -> Result<Option<crate::erasure::SavedLists>, Error> {
        let undeclared = Tables::default();
        let tables = self.catalogue.unwrap_or(&undeclared);
        let lists = crate::erasure::SavedLists::read(&self.view(), tables)?;
        if lists.is_none() {
            crate::check_clears(tables)?;
            tables.withheld_from(self.region).try_for_each(|table| Err(Error::elsewhere(table, self.region)))?;
        }
        Ok(lists)
    }

    /// The number of the database that a key belongs to, as in [`Rows::declare_scope`].
    pub fn database_of(key: &[u8]) -> u8 {
        crate::databases::number_of(key)
    }

    /// Runs accesses that depend only on the keys of these databases; see [`Rows::declare_scope`].
    pub(crate) fn in_scope<T>(&mut self, databases: u16, run: impl FnOnce(&mut Self) -> T) -> T {
        self.rows.declare_scope(Some(databases));
        let outcome = run(self);
        self.rows.declare_scope(None);
        outcome
    }

    fn emit_clear(&mut self) -> Result<(), Error> {
        let mut keys = Vec::new();
        let (from, to) = head_span(0);
        self.rows.scan(&from, &to, &mut |row, bytes| {
            // Plain strings have no increments, and are not even decoded. An undecodable head fails below.
            let is_without = |head: Head| head.string.counts.is_empty() && !head.has_elements() && !head.is_hidden();
            if !Cell::is_plain_row(bytes) && !Head::decode(bytes.clone()).is_ok_and(is_without) {
                keys.push(Bytes::copy_from_slice(head_of(row)));
            }
            true
        })?;
        // A database's first entries can arrive before the catalogue that makes a flush go key by key.
        if keys.iter().any(|key| lc_policy::SqlKey::parse(key).is_some()) {
            let why = "this flush would also delete a SQL database; it was not applied, retry outside a transaction";
            return Err(Error::Unavailable(why.to_owned()));
        }
        let mut resets = Vec::new();
        for key in keys {
            let head = self.view().stored_head(&key)?.unwrap_or_default();
            self.check_may_discard(&key, &head)?;
            self.collect_resets(&key, &head, &mut resets)?;
        }
        self.emit(Op::Clear { resets })
    }

    /// Refuses a key that is too long, and removes old state that a write must not revive: a value that has expired, an
    /// interrupted copy, or a choice of expiry whose key was deleted concurrently in another region.
    fn prepare(&mut self, key: &[u8]) -> Result<StoredHead, Error> {
        // The limit of records, not the node's own: existing keys stay usable under a lower limit.
        check("key", key.len(), KEY_BYTES_MAX)?;
        let stored = StoredHead::read(self.rows, key)?;
        let is_emptied =
            stored.head.has_due_fields(self.now_ms) && self.view().has_only_expired_fields(key, &stored.head)?;
        let ended = is_emptied || stored.head.expired(self.now_ms);
        if stored.is_stored() && (!stored.head.exists() || ended) && !self.is_copying_to(&stored.head) {
            self.check_no_copy_arrives(key, &stored.head)?;
            self.emit_delete(key)?;
            return Ok(StoredHead::read(self.rows, key)?);
        }
        self.note_expiry(key, &stored.head);
        Ok(stored)
    }

    fn add_element_as_value(
        &mut self,
        key: &[u8],
        kind: Kind,
        field: &[u8],
        cell: &Cell,
        amount: Number,
    ) -> Result<(), Error> {
        if kind == Kind::Sorted {
            return self.set_score(key, field, cell.score().unwrap_or(0.0) + amount.as_f64()).map(drop);
        }
        let current = self.number(cell.visible().map(text_of))?;
        let sum = text_of(Visible::Number(current.plus(amount)));
        self.put_field_keeping_expiry(key, field, &sum)
    }

    fn check_keeps_types(&self, key: &[u8]) -> Result<(), Error> {
        let merge = self.merge_of(key);
        if merge.keeps_types() {
            return Ok(());
        }
        Err(Error::caller(format!(
            "table '{}' has merge={}, which supports only strings; store other types in a table with merge=typed or lww",
            String::from_utf8_lossy(table_of(key)),
            merge.name()
        )))
    }

    fn check_key(&self, key: &[u8]) -> Result<(), Error> {
        check("key", key.len(), self.bounds.key_bytes_max)
    }

    /// Returns the element's cell, and whether it may have an expiry.
    fn prepare_element(&mut self, key: &[u8], kind: Kind, field: &[u8]) -> Result<(Cell, bool), Error> {
        self.check_key(key)?;
        check("field or member", field.len(), self.bounds.field_bytes_max)?;
        let stored = self.prepare(key)?;
        match stored.head.kind() {
            Some(other) if !other.is_shown_as(kind) => Err(Error::WrongType),
            Some(Kind::Hash) if stored.head.length(Kind::FieldExpiry) > 0 => {
                Ok((self.prepare_field(key, &stored.head, field)?, true))
            }
            Some(_) => Ok((self.view().element_unchecked(key, kind, field)?.unwrap_or_default(), false)),
            None => Ok((Cell::default(), false)),
        }
    }

    /// Parses the number that an amount is added to; from [`Level::DECIMALS`] on with all its digits.
    fn number(&self, value: Option<Bytes>) -> Result<Number, Error> {
        let Some(value) = value else { return Ok(Number::ZERO) };
        let read = if self.level >= Level::DECIMALS { Number::parse_exact } else { Number::parse };
        read(&value).ok_or(Error::NotFloat)
    }

    fn added(&self, kind: Kind, cell: &Cell, amount: Number) -> Result<Added, Error> {
        let (before_seq, before) = cell.running(self.stamp.dot.replica);
        let overflows = matches!((before, amount), (Number::Int(a), Number::Int(b)) if a.checked_add(b).is_none());
        let is_exact = self.level >= Level::DECIMALS && kind != Kind::Sorted;
        let after = match is_exact && (overflows || !cell.is_whole()) {
            true => before.plus(amount.exact()),
            false if overflows => return Err(Error::caller("increment or decrement would overflow")),
            // Whole numbers are added in the same way by every release.
            false => before.plus(amount),
        };
        // The running total can exceed the range of floats although the value, which includes other replicas'
        // increments, does not.
        match after {
            Number::Float(total) if total.is_nan() => {
                return Err(Error::caller("resulting score is not a number (NaN)"));
            }
            Number::Float(total) if total.is_infinite() && kind != Kind::Sorted => {
                return Err(Error::caller("increment would produce NaN or Infinity"));
            }
            _ => {}
        }
        Ok(Added { before_seq, before, after })
    }

    fn emit_delete(&mut self, key: &[u8]) -> Result<(), Error> {
        let (op, head) = self.plan_deletion(key)?;
        self.emit(op)?;
        self.note_expiry(key, &head);
        Ok(())
    }

    /// The op that deletes a key, and the head that it removes.
    fn plan_deletion(&self, key: &[u8]) -> Result<(Op, Head), Error> {
        let (head, mut resets) = (View::new(self.rows, 0, 0).stored_head(key)?.unwrap_or_default(), Vec::new());
        self.collect_resets(key, &head, &mut resets)?;
        Ok((Op::Delete { key: Bytes::copy_from_slice(key), resets }, head))
    }

    /// All increments under a key, expired or not.
    fn collect_resets(&self, key: &[u8], head: &Head, resets: &mut Vec<ElementReset>) -> Result<(), Error> {
        push_resets(resets, &Address::string(Bytes::copy_from_slice(key)), head.string.resets());
        for kind in [Kind::Hash, Kind::Sorted, Kind::Json] {
            if head.length(kind) > 0 && self.rows.may_have_increments(key, kind) {
                self.collect_element_resets(key, kind, resets)?;
            }
        }
        Ok(())
    }

    fn collect_element_resets(&self, key: &[u8], kind: Kind, resets: &mut Vec<ElementReset>) -> Result<(), Error> {
        View::new(self.rows, 0, 0).each_counted_element(key, kind, &mut |field, cell| {
            push_resets(resets, &address(key, kind, field), cell.resets());
        })
    }

    /// Like [`Txn::emit`] for an op on a key whose head was just read.
    fn emit_on(&mut self, stored: StoredHead, op: Op) -> Result<(), Error> {
        if self.may_need_marker(&op) {
            return self.emit_with_marker(op);
        }
        stored.apply(self.rows, &self.stamp, &op)?;
        self.record(op)
    }

    /// Adds an op to the entry, after it has changed the rows.
    fn record(&mut self, op: Op) -> Result<(), Error> {
        if self.expiring_key.is_some() { self.record_with_expiry(op) } else { self.push_op(op) }
    }

    #[inline]
    fn push_op(&mut self, op: Op) -> Result<(), Error> {
        if self.has_write_rules {
            return self.push_under_rules(&op);
        }
        // Most entries have a single op, so reserve space for exactly one; a second op moves it once.
        if self.ops.capacity() == 0 {
            self.ops = vec![op];
        } else {
            self.ops.push(op);
        }
        Ok(())
    }

    /// Stores the reply to a forwarded write, for the next primary.
    pub(crate) fn note_answer(&mut self, mark: &[u8], reply: &Reply) -> Result<(), Error> {
        self.emit(Op::Answered { key: Bytes::copy_from_slice(mark), reply: kept(self, reply).into() })
    }

    /// Stores the reply to an earlier request of this write's pipeline. It must follow the write's own reply.
    pub fn note_earlier_answer(&mut self, mark: Bytes, reply: Bytes) -> Result<(), Error> {
        self.emit(Op::Answered { key: mark, reply })
    }

    fn emit(&mut self, op: Op) -> Result<(), Error> {
        if self.may_need_marker(&op) {
            return self.emit_with_marker(op);
        }
        apply_op(self.rows, &self.stamp, &op)?;
        self.record(op)
    }
}

/// About a microsecond, most of it for page faults.
const WRITTEN_BYTES_PER_LOOKUP: usize = 256;

/// The values that a plain write of a string replaces.
enum Replaced {
    All,
    These(Over),
}

struct Over {
    dots: Vec<Dot>,
    loses: bool,
}

fn replaced_by(merge: &Merge, head: &Head, key: &[u8], value: &[u8]) -> Result<Replaced, Error> {
    if matches!(merge, Merge::Typed | Merge::Lww) {
        return Ok(Replaced::All);
    }
    let refused = |why| Error::caller(format!("table '{}': {why}", String::from_utf8_lossy(table_of(key))));
    merge.check_value(value).map_err(refused)?;
    if merge.parses_values() {
        return Ok(Replaced::All);
    }
    let siblings = &head.string.siblings;
    let Some(merged) = merge.of(siblings) else { return Ok(Replaced::All) };
    Ok(match merge {
        // The writer was shown only the latest sibling. The others stay until a writer that was shown them replaces
        // them.
        Merge::Siblings if siblings.len() > 1 => {
            Replaced::These(Over { dots: vec![siblings[merged.winner].dot], loses: false })
        }
        // A value that does not beat the current one replaces only the siblings that had already lost.
        Merge::Max | Merge::Min if value != merged.value && !merge.beats(value, &merged.value) => {
            let beaten = siblings.iter().enumerate().filter(|(at, _)| *at != merged.winner);
            Replaced::These(Over { dots: beaten.map(|(_, sibling)| sibling.dot).collect(), loses: true })
        }
        _ => Replaced::All,
    })
}

fn push_resets(resets: &mut Vec<ElementReset>, at: &Address, of_cell: Vec<Reset>) {
    resets.extend(of_cell.into_iter().map(|reset| ElementReset { at: at.clone(), reset }));
}

fn address(key: &[u8], kind: Kind, field: &[u8]) -> Address {
    Address { key: Bytes::copy_from_slice(key), kind, field: Bytes::copy_from_slice(field) }
}

fn check(what: &'static str, bytes: usize, max: usize) -> Result<(), Error> {
    if bytes > max { Err(Error::TooLarge { what, bytes, max }) } else { Ok(()) }
}
