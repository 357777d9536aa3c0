//! Arrays: construction within the size limit, subscripts and slices.

use std::sync::Arc;

use crate::value::check_size;
use crate::{Error, Result, Value};

/// As in PostgreSQL.
const DIMENSIONS_MAX: usize = 6;

/// An array of up to six dimensions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Array {
    /// The elements. The last subscript varies fastest.
    pub items: Vec<Value>,
    /// The dimensions after the first.
    pub inner: Vec<Dimension>,
    /// The lowest subscript of the first dimension.
    pub lower: i32,
}

/// The range of one subscript.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dimension {
    /// The number of subscripts.
    pub length: usize,
    /// The lowest one.
    pub lower: i32,
}

impl Dimension {
    /// The highest subscript.
    pub fn upper(self) -> i64 {
        i64::from(self.lower) + self.length as i64 - 1
    }

    fn offset_of(self, subscript: i64) -> Option<usize> {
        usize::try_from(subscript.saturating_sub(self.lower.into())).ok().filter(|offset| *offset < self.length)
    }
}

/// The error of a function that takes only one dimension.
pub(crate) fn multidimensional(operation: &str) -> Error {
    error!(FEATURE_NOT_SUPPORTED, "{operation} multidimensional arrays is not supported")
}

/// Makes an array, and fails as soon as it is too large.
pub(crate) fn collect(lower: i64, source: impl IntoIterator<Item = Result<Value>>) -> Result<Value> {
    shaped(lower, &[], source)
}

/// Like [`collect`], with further dimensions.
pub(crate) fn shaped(
    lower: i64,
    inner: &[Dimension],
    source: impl IntoIterator<Item = Result<Value>>,
) -> Result<Value> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    for item in source {
        let item = item?;
        bytes += item.memory_bytes();
        check_size(bytes)?;
        items.push(item);
    }
    check_dimensions(inner.len() + 1)?;
    let stride = inner.iter().try_fold(1_usize, |product, it| product.checked_mul(it.length)).unwrap_or(0);
    if lower < i32::MIN.into()
        || lower.saturating_add(items.len() as i64) > i32::MAX.into()
        || inner.iter().any(|it| it.upper() >= i32::MAX.into())
    {
        bail!(PROGRAM_LIMIT_EXCEEDED, "array lower bound is too large: {lower}");
    } else if items.is_empty() {
        return Ok(Value::array(items));
    } else if !items.len().is_multiple_of(stride) {
        return Err(mismatch());
    }
    Ok(Value::Array(Arc::new(Array { items, inner: inner.to_vec(), lower: lower as i32 })))
}

pub(crate) fn check_dimensions(count: usize) -> Result<()> {
    if count > DIMENSIONS_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "number of array dimensions ({count}) exceeds the maximum allowed (6)");
    }
    Ok(())
}

fn mismatch() -> Error {
    error!(ARRAY_SUBSCRIPT_ERROR, "multidimensional arrays must have array expressions with matching dimensions")
}

impl Array {
    /// The array that has these arrays along its first dimension. NULL counts as an empty one.
    pub fn stack(parts: &[Value]) -> Result<Value> {
        let shape = |part: &Value| part.as_array().map(Array::dimensions).unwrap_or_default();
        let inner = parts.first().map(shape).unwrap_or_default();
        if parts.iter().any(|part| shape(part) != inner) {
            return Err(mismatch());
        }
        let arrays = parts.iter().filter_map(|part| part.as_array().ok());
        shaped(1, &inner, arrays.flat_map(|array| array.items.iter().cloned().map(Ok)))
    }

    /// An empty array has none.
    pub fn dimensions(&self) -> Vec<Dimension> {
        (!self.items.is_empty()).then(|| self.first()).into_iter().chain(self.inner.iter().copied()).collect()
    }

    fn first(&self) -> Dimension {
        let stride: usize = self.inner.iter().map(|it| it.length).product();
        Dimension { length: self.items.len() / stride, lower: self.lower }
    }

    /// The highest subscript of the first dimension.
    pub fn upper(&self) -> i64 {
        self.first().upper()
    }

    /// `[1:2][1:3]`.
    pub(crate) fn bounds_text(&self) -> String {
        self.dimensions().iter().map(|it| format!("[{}:{}]", it.lower, it.upper())).collect()
    }

    /// The number of inner lists that begin with the element at this position.
    pub(crate) fn lists_beginning_at(&self, position: usize) -> usize {
        let mut size = 1;
        let begins = |dimension: &&Dimension| {
            size *= dimension.length;
            position.is_multiple_of(size)
        };
        self.inner.iter().rev().take_while(begins).count()
    }

    fn position(&self, subscripts: &[Value]) -> Option<usize> {
        let dimensions = [self.first()].into_iter().chain(self.inner.iter().copied());
        let start = (subscripts.len() == self.inner.len() + 1).then_some(0)?;
        dimensions.zip(subscripts).try_fold(start, |position, (dimension, subscript)| {
            Some(position * dimension.length + dimension.offset_of(subscript.as_int().ok()?)?)
        })
    }

    /// `array[a][b]`, which is NULL outside the bounds.
    pub fn get(&self, subscripts: &[Value]) -> Value {
        self.position(subscripts).map(|position| self.items[position].clone()).into()
    }

    /// `array[a:b][c:d]`, given the lower and the upper bound for each of the first dimensions.
    pub fn slice(&self, bounds: &[Value]) -> Result<Value> {
        let (mut positions, mut kept, dimensions) = (vec![0], Vec::new(), self.dimensions());
        if bounds.len() > 2 * dimensions.len() {
            return Ok(Value::array(Vec::new()));
        }
        for (at, dimension) in dimensions.iter().enumerate() {
            let bound = |side: usize, extreme| bounds.get(2 * at + side).map_or(Ok(extreme), Value::as_int);
            let range = bound(0, i64::MIN)?.max(dimension.lower.into())..=bound(1, i64::MAX)?.min(dimension.upper());
            let offsets = Vec::from_iter(range.filter_map(|subscript| dimension.offset_of(subscript)));
            let within = |outer: usize| offsets.iter().map(move |offset| outer * dimension.length + offset);
            positions = positions.into_iter().flat_map(within).collect();
            kept.push(Dimension { length: offsets.len(), lower: 1 });
        }
        shaped(1, &kept[1..], positions.into_iter().map(|position| Ok(self.items[position].clone())))
    }

    /// The parts that have the last `count` dimensions, for `FOREACH … SLICE`.
    pub fn parts(&self, count: usize) -> Result<Vec<Value>> {
        let dimensions = self.dimensions();
        let Some([first, inner @ ..]) = dimensions.len().checked_sub(count).map(|outer| &dimensions[outer..]) else {
            bail!(ARRAY_SUBSCRIPT_ERROR, "slice dimension ({count}) is out of the valid range 0..{}", dimensions.len());
        };
        let size = inner.iter().fold(first.length, |product, it| product * it.length);
        self.items.chunks(size).map(|part| shaped(first.lower.into(), inner, part.iter().cloned().map(Ok))).collect()
    }

    /// `SET array[a][b] = item`. An array of one dimension grows, and NULLs fill any gap. NULL counts as empty.
    pub fn assign(array: &mut Value, subscripts: &[Value], item: Value) -> Result<()> {
        let subscript = subscripts[0].as_int()?;
        let Some(shared) =
            (if let Value::Array(it) = array { Some(it) } else { None }).filter(|it| !it.items.is_empty())
        else {
            let inner = subscripts[1..].iter().map(|it| Ok(Dimension { length: 1, lower: it.as_int()? as i32 }));
            return shaped(subscript, &inner.collect::<Result<Vec<_>>>()?, [Ok(item)]).map(|new| *array = new);
        };
        if let Some(position) = shared.position(subscripts) {
            Arc::make_mut(shared).items[position] = item;
            return Ok(());
        } else if subscripts.len() != shared.inner.len() + 1 {
            bail!(ARRAY_SUBSCRIPT_ERROR, "wrong number of array subscripts");
        } else if subscripts.len() > 1 {
            bail!(ARRAY_SUBSCRIPT_ERROR, "array subscript out of range");
        } else if subscript == shared.upper() + 1 && subscript < i32::MAX.into() {
            Arc::make_mut(shared).items.push(item);
            return Ok(());
        }
        let (first, last) = (subscript.min(shared.lower.into()), subscript.max(shared.upper()));
        let items = (first..=last).map(|at| Ok(if at == subscript { item.clone() } else { shared.get(&[at.into()]) }));
        collect(first, items).map(|new| *array = new)
    }

    /// An array of the same shape.
    pub fn map(&self, change: impl FnMut(Value) -> Result<Value>) -> Result<Value> {
        shaped(self.lower.into(), &self.inner, self.items.iter().cloned().map(change))
    }
}
