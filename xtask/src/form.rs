//! The forms of `cargo xtask check`. `tests/README.md` tells where a test belongs.

/// How much of everything is tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// For every change.
    Short,
    /// Before a release: every test that has a fixed input.
    Long,
    /// The searches that have no natural end: fuzzing, new seeds and large models.
    Soak,
}
