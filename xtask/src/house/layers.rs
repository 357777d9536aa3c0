//! Keeps the imports between the modules of `lc-sql` pointing down.

use super::Finding;

const SOURCES: &str = "crates/lc-sql/src/";

/// The modules, lowest first.
const LAYERS: &str = "memory schema context access policy routine parse table domain sequence statistics plan callable \
                      bind system exec statement ddl copy code session";

/// The modules that still import higher ones. Add none, and remove a name with its last import.
///
/// Most have one of three causes. A statement's context has the session's state. An expression can call stored code,
/// which runs statements. The writer evaluates a table's defaults and checks, which are bound expressions.
const UPWARD: &[(&str, &str)] = &[
    ("schema", "table"),
    ("context", "system session"),
    ("access", "session"),
    ("routine", "sequence bind system session"),
    ("parse", "session"),
    ("table", "domain plan bind exec code session"),
    ("domain", "bind"),
    ("plan", "bind system exec code"),
    ("bind", "system exec code"),
    ("system", "session"),
    ("exec", "code"),
    ("statement", "session"),
    ("ddl", "code session"),
    ("code", "session"),
];

/// The upward imports in the masked code of the file at `path`.
pub fn findings(path: &str, code: &str) -> Vec<Finding> {
    let module = path.strip_prefix(SOURCES).and_then(|rest| rest.split(['/', '.']).next());
    let Some(module) = module.filter(|module| *module != "lib") else { return Vec::new() };
    let rank = |name: &str| LAYERS.split(' ').position(|layer| layer == name);
    if rank(module).is_none() {
        return vec![format!("{path}: add `{module}` to the layers in {}", file!())];
    }
    let allowed = UPWARD.iter().find(|(from, _)| *from == module).map_or("", |(_, to)| to);
    let is_upward = |name: &&str| rank(name) > rank(module) && !allowed.split(' ').any(|it| it == *name);
    let upward = code.split("crate::").skip(1).flat_map(first_segments).filter(is_upward);
    upward.map(|name| format!("{path}: `{module}` may not import `{name}`, which is a higher layer")).collect()
}

/// The first segment of the path with which `text` begins, or of each path in its braces.
fn first_segments(text: &str) -> Vec<&str> {
    let paths = text.strip_prefix('{').and_then(|rest| rest.split('}').next());
    let paths = paths.map_or_else(|| vec![text], |paths| paths.split(',').collect());
    let is_end = |letter: char| !letter.is_alphanumeric() && letter != '_';
    paths.into_iter().filter_map(|path| path.trim_start().split(is_end).next()).collect()
}

#[cfg(test)]
mod tests {
    use super::findings;

    #[test]
    fn only_unlisted_upward_imports_are_found() {
        let count = |file: &str, code: &str| findings(&format!("crates/lc-sql/src/{file}.rs"), code).len();
        assert_eq!(count("exec/scan", "use crate::plan::Expr; crate::code::call(); use crate::{table, schema};"), 0);
        assert_eq!(count("exec/scan", "use crate::ddl::lock_tables; use crate::{table, copy};"), 2);
        assert_eq!([count("lib", "crate::session"), count("unknown", "")], [0, 1]);
    }
}
