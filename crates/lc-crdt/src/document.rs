//! The cells of a JSON document: the layout of their values, and which of several concurrent values readers see.
//! `lc-db/src/json.rs` builds documents from them.

use bytes::Bytes;
use lc_core::Hlc;
use lc_core::wire::{Reader, put_bytes};

use crate::apply::change_element;
use crate::{Added, Address, Cell, Count, Meeting, Number, Reset, RowError, Rows, Sibling, Stamp};

/// One JSON value, without the values that it contains.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stored {
    /// Why it was written.
    pub role: Role,
    /// Its type.
    pub shape: Shape,
    /// The members of an object are shown in the order of these bytes. See also [`Stored::restated`].
    pub order: Bytes,
    /// The JSON text of a scalar. For a container, the position of its write; see [`Stored::generation`].
    pub body: Bytes,
}

/// The type of a [`Stored`] value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shape {
    /// A string, a number, a boolean or null.
    Scalar = 0,
    /// An object.
    Object = 1,
    /// An array.
    Array = 2,
}

/// Why a value was written. Readers ignore this; the ledger and change feeds report whole writes with it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// A client has set this value.
    Set = 0,
    /// A client has appended it to an array.
    Appended = 1,
    /// It is inside such a value.
    Nested = 2,
    /// It is an unchanged container around such a value, or the unchanged number under an increment.
    Enclosing = 3,
    /// It was written without its content, which other ops or entries have.
    Copied = 4,
}

impl Role {
    /// Whether the value is the argument of a client's command.
    pub fn is_argument(self) -> bool {
        matches!(self, Role::Set | Role::Appended)
    }
}

impl Stored {
    /// The value of its cell.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(2 + self.order.len() + self.body.len());
        out.push((self.role as u8) << 4 | self.shape as u8);
        put_bytes(&mut out, &self.order);
        out.extend_from_slice(&self.body);
        out.into()
    }

    /// Reads the output of [`Stored::encode`].
    pub fn decode(value: &Bytes) -> Option<Stored> {
        let mut reader = Reader::new(value.clone());
        let tag = usize::from(reader.byte("JSON tag").ok()?);
        Some(Stored {
            role: *[Role::Set, Role::Appended, Role::Nested, Role::Enclosing, Role::Copied].get(tag >> 4)?,
            shape: *[Shape::Scalar, Shape::Object, Shape::Array].get(tag & 15)?,
            order: reader.bytes(value.len(), "member order").ok()?,
            body: reader.rest(),
        })
    }

    /// Distinguishes a container from others that were written at its path: the list position of its write, or empty if it
    /// was written with its parent. All objects that merge patches create at a path have the same one. `None` for a scalar.
    pub fn generation(&self) -> Option<&[u8]> {
        let shared = self.shared_generation();
        (self.shape != Shape::Scalar).then_some(if shared.is_empty() { &self.body } else { shared })
    }

    /// The bytes of a container's body that precede its position.
    fn shared_generation(&self) -> &[u8] {
        match self.body[..] {
            [0, 0, ..] => self.body.get(..SHARED_ELEMENT_BYTES).unwrap_or_default(),
            [0, ..] => SHARED,
            _ => &[],
        }
    }

    /// An array's number, written again so that an increment which survives the element's removal keeps its base. It
    /// ranks by the time of the write that has set it, which is kept in `order`.
    pub fn restated(self, written: Hlc) -> Stored {
        if self.role == Role::Enclosing {
            return self;
        }
        let order = [&written.0.to_be_bytes()[..], &[self.role as u8]].concat().into();
        Stored { role: Role::Enclosing, order, ..self }
    }

    /// The role with which a restated number was first written. Otherwise its own role.
    pub fn first_role(&self) -> Role {
        let first = self.order.last().filter(|_| self.shape == Shape::Scalar && self.role == Role::Enclosing);
        let roles = [Role::Set, Role::Appended, Role::Nested, Role::Copied];
        roles.into_iter().find(|role| first == Some(&(*role as u8))).unwrap_or(self.role)
    }

    /// The time at which a client wrote this value, if it is in the value of this sibling.
    fn created(&self, sibling: &Sibling) -> u64 {
        let time_in = |bytes: &[u8]| bytes.first_chunk().map_or(0, |time| u64::from_be_bytes(*time) << 1 >> 1);
        match (self.shape, self.role) {
            (Shape::Scalar, Role::Enclosing) => time_in(&self.order),
            (Shape::Scalar, _) => sibling.hlc.0,
            _ => time_in(&self.body[self.shared_generation().len()..]),
        }
    }

    /// The number that it is, if any.
    pub fn number(&self) -> Option<Number> {
        (self.shape == Shape::Scalar).then(|| Number::parse_exact(&self.body))?
    }
}

/// The generation of the objects that merge patches create. In a value it precedes the position, which never starts with 0.
/// Written from [`lc_core::Level::APPLICATIONS`] on.
pub const SHARED: &[u8] = &[0];

const SHARED_ELEMENT_BYTES: usize = 10;

/// Takes the place of [`SHARED`] for an array's element. Only patches that replace the same value share it, so that the
/// rest of a removed object cannot appear in a later one.
pub fn shared_element_generation(replaced: &Cell) -> Vec<u8> {
    let created = winner(replaced).map_or(0, |(sibling, stored)| stored.created(sibling));
    [SHARED, SHARED, &created.to_be_bytes()].concat()
}

/// The latest of a cell's concurrent values. A container counts from its creation, so a change inside it never
/// undoes a concurrent replacement.
pub fn winner(cell: &Cell) -> Option<(&Sibling, Stored)> {
    let rank = |(sibling, stored): &(&Sibling, Stored)| {
        (stored.created(sibling), stored.generation().map(|_| stored.body.clone()), sibling.dot)
    };
    let values = cell.siblings.iter().filter_map(|sibling| Some((sibling, Stored::decode(&sibling.value)?)));
    values.max_by(|one, other| rank(one).cmp(&rank(other)))
}

/// The winner with the increments added. A winner that is no number hides them.
pub fn visible(cell: &Cell) -> Option<Stored> {
    let winner = winner(cell).map(|(_, stored)| stored);
    if cell.counts.is_empty() {
        return winner;
    }
    // Increments that survive a deletion start from zero, as the last member.
    let order = Bytes::from_static(&[u8::MAX]);
    let mut stored = winner.unwrap_or(Stored { role: Role::Set, shape: Shape::Scalar, order, body: "0".into() });
    if let Some(base) = stored.number() {
        let amounts = || cell.counts.iter().map(Count::amount);
        let is_integer = is_integer(&stored.body) && amounts().all(|amount| matches!(amount, Number::Int(_)));
        let exact_base = if let Number::Int(_) = base { base.exact() } else { base };
        stored.body = number_text(amounts().fold(exact_base, Number::plus), is_integer);
    }
    Some(stored)
}

/// One plain value that readers cannot distinguish from the cell.
pub fn flattened(cell: &Cell) -> Option<Bytes> {
    visible(cell).map(|stored| Stored { role: Role::Copied, ..stored }.encode())
}

/// Applies a put, and reports it if it can cause a new loss.
pub(crate) fn put(
    rows: &mut dyn Rows,
    stamp: &Stamp<'_>,
    at: &Address,
    value: &Bytes,
    resets: &[Reset],
) -> Result<(), RowError> {
    let (role, mut is_contested) = (Stored::decode(value).map(|stored| stored.role), false);
    change_element(rows, at, None, |cell| {
        let shown = |cell: &Cell| winner(cell).map(|(_, stored)| stored.body);
        let before = shown(cell);
        cell.put(stamp, value.clone(), None, resets);
        let may_lose = matches!(role, Some(Role::Copied | Role::Nested));
        is_contested = cell.siblings.len() > 1 && (may_lose || shown(cell) != before);
        Vec::new()
    })?;
    let written = role.is_some_and(Role::is_argument).then(|| sibling(stamp, value.clone()));
    if written.is_some() || is_contested {
        rows.met(at, Meeting::Document(written.as_ref()));
    }
    Ok(())
}

/// Applies and reports an increment.
pub(crate) fn add(rows: &mut dyn Rows, stamp: &Stamp<'_>, at: &Address, added: &Added) -> Result<(), RowError> {
    crate::apply::add(rows, stamp, at, added)?;
    rows.met(at, Meeting::Document(Some(&sibling(stamp, increment_text(added.after.minus(added.before))))));
    Ok(())
}

fn sibling(stamp: &Stamp<'_>, value: Bytes) -> Sibling {
    Sibling { dot: stamp.dot, hlc: stamp.hlc, value, expires_ms: None, expiry_replaced: false, former: Box::default() }
}

/// Whether a JSON number has neither a fraction nor an exponent.
pub fn is_integer(text: &[u8]) -> bool {
    text.iter().all(|byte| matches!(byte, b'-' | b'0'..=b'9'))
}

/// A computed number as JSON. A whole result of fractions ends in `.0`, as in Redis.
pub fn number_text(number: Number, is_of_integers: bool) -> Bytes {
    let text = if let Number::Float(float) = number { format!("{float:?}") } else { number.to_string() };
    if is_of_integers || !is_integer(text.as_bytes()) { text.into() } else { (text + ".0").into() }
}

/// An increment in the conflict ledger. It is neither a JSON text nor a [`Stored`] value.
pub fn increment_text(amount: Number) -> Bytes {
    format!("+{amount}").into()
}
