//! An empty crate that `cargo xtask test CRATE` selects beside `CRATE`.
//!
//! Cargo chooses the features of dependencies from the selected packages. This one depends on the whole server and has no
//! tests, so selecting it gives the features of the check's build, and compiles nothing else.

use lightcone as _;
