//! Functions that need the session, the schema or the transaction. The others are in `lc-sql-types`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use lc_sql_types::{Result, Signature, Type, Value, Volatility};

use crate::context::Context;

type Body = fn(&mut Context, &[Value]) -> Result<Value>;

/// One overload of a function in `pg_catalog`.
#[derive(Debug)]
pub(crate) struct Routine {
    pub name: &'static str,
    pub arguments: &'static [Type],
    pub result: Type,
    pub volatility: Volatility,
    /// A NULL argument gives NULL without a call.
    pub strict: bool,
    pub needs_primary: bool,
    /// It works only at the primary of the main partition.
    pub needs_main: bool,
    pub call: Body,
}

/// The list of all routines. `system.rs` implements it, because many routines call the binder.
pub(crate) trait Registry {
    fn all() -> impl Iterator<Item = &'static Routine>;
}

impl Routine {
    /// A strict and stable function that any node can evaluate.
    pub const fn new(name: &'static str, arguments: &'static [Type], result: Type, call: Body) -> Routine {
        Routine {
            name,
            arguments,
            result,
            volatility: Volatility::Stable,
            strict: true,
            needs_primary: false,
            needs_main: false,
            call,
        }
    }

    pub const fn immutable(self) -> Routine {
        Routine { volatility: Volatility::Immutable, ..self }
    }

    pub const fn volatile(self) -> Routine {
        Routine { volatility: Volatility::Volatile, ..self }
    }

    pub const fn at_primary(self) -> Routine {
        Routine { needs_primary: true, ..self }
    }

    pub const fn at_main(self) -> Routine {
        Routine { needs_main: true, ..self.at_primary() }
    }

    /// The function is also called with NULL arguments.
    pub const fn lax(self) -> Routine {
        Routine { strict: false, ..self }
    }

    /// The overloads of a name.
    pub fn named(name: &str) -> &'static [(&'static Routine, Signature)] {
        static BY_NAME: LazyLock<BTreeMap<&str, Vec<(&Routine, Signature)>>> = LazyLock::new(|| {
            let mut by_name = BTreeMap::<_, Vec<_>>::new();
            for routine @ &Routine { name, arguments, result, .. } in Routine::all() {
                let signature =
                    Signature { name, args: arguments.to_vec(), optional: 0, variadic: false, result, columns: vec![] };
                by_name.entry(name).or_default().push((routine, signature));
            }
            by_name
        });
        BY_NAME.get(name).map_or(&[], Vec::as_slice)
    }
}

impl PartialEq for Routine {
    fn eq(&self, other: &Routine) -> bool {
        (self.name, self.arguments) == (other.name, other.arguments)
    }
}
