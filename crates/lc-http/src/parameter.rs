//! The variable parts of a request's address and headers: path segments, query parameters and headers.

/// A parameter of the query, or a header of the request.
pub struct Parameter {
    /// The name in the request.
    pub name: &'static str,
    /// The type of the value.
    pub kind: ParameterKind,
    /// The text in the description.
    pub meaning: &'static str,
}

/// The type of a parameter's value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ParameterKind {
    /// Any text.
    Text,
    /// A whole number.
    Whole,
    /// True if present, unless its value is `false`.
    Flag,
}

/// The named segments of a route's path, each with its text in a path that the router matched with the route.
pub fn places<'a>(pattern: &'static str, path: &'a str) -> impl Iterator<Item = (&'static str, &'a str)> {
    pattern.split('/').zip(path.split('/')).filter_map(|(name, text)| {
        let name = name.strip_prefix('{')?.strip_suffix('}')?;
        Some((name, text))
    })
}
