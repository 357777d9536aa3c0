//! The conditions of `SET` and `DELEX` on a string's value or context.

use crate::arguments::is;
use crate::{Context, Error, View};

pub(crate) enum Condition<'a> {
    Equal(&'a [u8]),
    /// A missing key differs from every value.
    Different(&'a [u8]),
    Context(Context),
}

impl<'a> Condition<'a> {
    /// `None` if the option is no condition.
    pub fn parse(option: &[u8], argument: &'a [u8]) -> Option<Result<Condition<'a>, Error>> {
        Some(match option {
            _ if is(option, "ifeq") => Ok(Condition::Equal(argument)),
            _ if is(option, "ifne") => Ok(Condition::Different(argument)),
            _ if is(option, "ifdot") => Context::parse_dot(argument).map(Condition::Context),
            _ if is(option, "ifcontext") => Context::parse(argument).map(Condition::Context),
            _ => return None,
        })
    }

    pub fn holds(&self, view: &View<'_>, key: &[u8]) -> Result<bool, Error> {
        Ok(match self {
            Condition::Equal(value) => view.string(key)?.as_deref() == Some(*value),
            Condition::Different(value) => view.string(key)?.as_deref() != Some(*value),
            Condition::Context(context) => Context::of_key(view, key)? == *context,
        })
    }
}
