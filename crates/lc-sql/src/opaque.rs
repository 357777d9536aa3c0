//! Lets a lower layer keep a cache whose type only a higher layer knows.

use std::any::Any;
use std::sync::OnceLock;

/// One value, which is created at its first use.
#[derive(Default)]
pub(crate) struct Opaque(OnceLock<Box<dyn Any + Send + Sync>>);

impl Opaque {
    /// Panics if the value has another type, so call it from only one function for each field.
    pub fn get<T: Any + Default + Send + Sync>(&self) -> &T {
        self.0.get_or_init(|| Box::new(T::default())).downcast_ref().expect("the value always has the same type")
    }
}
