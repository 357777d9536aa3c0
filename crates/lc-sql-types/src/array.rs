//! Arrays: construction within the size limit, subscripts and slices.

use crate::value::check_size;
use crate::{Array, Error, Result, Value};

pub(crate) fn multidimensional() -> Error {
    Error::unsupported("an array of more than one dimension")
}

/// Makes an array, and fails as soon as it is too large.
pub(crate) fn collect(lower: i64, source: impl IntoIterator<Item = Result<Value>>) -> Result<Value> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    for item in source {
        let item = item?;
        bytes += item.memory_bytes();
        check_size(bytes)?;
        items.push(item);
    }
    if lower < i32::MIN.into() || lower.saturating_add(items.len() as i64) > i32::MAX.into() {
        bail!(PROGRAM_LIMIT_EXCEEDED, "array lower bound is too large: {lower}");
    }
    Ok(Value::array_from(lower as i32, items))
}

impl Array {
    /// The subscript of the last element.
    pub fn upper(&self) -> i64 {
        i64::from(self.lower) + self.items.len() as i64 - 1
    }

    /// `array[subscript]`, which is NULL outside the bounds.
    pub fn get(&self, subscript: i64) -> Value {
        let index = usize::try_from(subscript.saturating_sub(self.lower.into()));
        index.ok().and_then(|index| self.items.get(index)).cloned().into()
    }

    /// `array[first:last]`.
    pub fn slice(&self, first: Option<i64>, last: Option<i64>) -> Value {
        let range = first.unwrap_or(i64::MIN).max(self.lower.into())..=last.unwrap_or(i64::MAX).min(self.upper());
        Value::array(range.map(|subscript| self.get(subscript)).collect())
    }

    /// The result of `SET array[subscript] = item`, which fills any gap with NULLs.
    pub fn with(&self, subscript: i64, item: Value) -> Result<Value> {
        if self.items.is_empty() {
            return collect(subscript, [Ok(item)]);
        }
        let (first, last) = (subscript.min(self.lower.into()), subscript.max(self.upper()));
        collect(first, (first..=last).map(|at| Ok(if at == subscript { item.clone() } else { self.get(at) })))
    }

    pub(crate) fn map(&self, change: impl FnMut(Value) -> Result<Value>) -> Result<Value> {
        collect(self.lower.into(), self.items.iter().cloned().map(change))
    }
}
