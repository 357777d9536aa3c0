//! The types that have no variant of [`Value`] to themselves. Each borrows one whose order and stored form suit it, and
//! has its own text and binary forms.

use super::{bits, hstore, ltree, macaddr, money, point, range};
use crate::binary::{Reader, invalid};
use crate::{Environment, Result, Type, Value, jsonpath, search};

pub(crate) struct Form {
    pub parse: fn(&str, Type, &dyn Environment) -> Result<Value>,
    pub print: fn(&Value, Type, &dyn Environment) -> Result<String>,
    pub read: fn(&mut Reader, Type, &dyn Environment) -> Result<Value>,
    pub write: fn(&Value, Type, &dyn Environment, &mut Vec<u8>) -> Result<()>,
}

const TEXT_VERSION: u8 = 1;

impl Form {
    /// For a type that is held as its normalized text. Its binary form is a version, and that text.
    pub const fn of_text(parse: fn(&str, Type, &dyn Environment) -> Result<Value>) -> Form {
        Form {
            parse,
            print: |value, _, _| value.as_str().map(str::to_owned),
            read: |reader, ty, env| match reader.take()? {
                [TEXT_VERSION] => Value::from_text(&env.style().encoding.decode(reader.rest())?, ty, env),
                _ => Err(invalid(ty)),
            },
            write: |value, ty, env, out| {
                out.push(TEXT_VERSION);
                value.write_client_text(ty, env, out)
            },
        }
    }
}

impl Type {
    #[inline]
    pub(crate) fn form(self) -> Option<&'static Form> {
        Some(match self {
            Type::BIT | Type::VARBIT => &bits::FORM,
            Type::MONEY => &money::FORM,
            Type::MACADDR => &macaddr::FORM,
            Type::POINT => &point::FORM,
            Type::HSTORE => &hstore::FORM,
            Type::LTREE | Type::LQUERY | Type::LTXTQUERY => &ltree::FORM,
            Type::JSONPATH => &jsonpath::FORM,
            Type::TSVECTOR => &search::vector::FORM,
            Type::TSQUERY => &search::query::FORM,
            Type::REGCONFIG | Type::REGDICTIONARY => &search::config::FORM,
            _ => self.subtype().map(|_| &range::FORM)?,
        })
    }

    /// Whether release 76bd8ea lacks the type, so that storing it needs format level 15.
    pub fn is_recent(self) -> bool {
        let base = self.base();
        matches!(base, Type::TID | Type::REFCURSOR | Type::XID8 | Type::CITEXT)
            || base.form().is_some()
            || base.is_row() && self.definition().is_some()
    }
}
