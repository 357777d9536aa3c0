//! Keeps the imports between the modules of `lc-sql` pointing down. That crate's `lib.rs` explains the layers.

use super::Finding;

const SOURCES: &str = "crates/lc-sql/src/";

/// The modules, lowest first.
const LAYERS: &str = "opaque memory schema rows state context parse access grants policy routine catalog lookup stored \
                      expr table sequence statistics plan callable bind system exec statement ddl users copy code \
                      session";

/// Types that all layers use. A method in a higher layer would be callable from below without an import.
const SHARED: [(&str, &str); 2] = [("context", "\nimpl Context<"), ("state", "\nimpl State {")];

/// The upward imports in the masked code of the file at `path`.
pub fn findings(path: &str, code: &str) -> Vec<Finding> {
    let module = path.strip_prefix(SOURCES).and_then(|rest| rest.split(['/', '.']).next());
    let Some(module) = module.filter(|module| *module != "lib") else { return Vec::new() };
    let rank = |name: &str| LAYERS.split(' ').position(|layer| layer == name);
    if rank(module).is_none() {
        return vec![format!("{path}: add `{module}` to the layers in {}", file!())];
    }
    let upward = code.split("crate::").skip(1).flat_map(first_segments).filter(|name| rank(name) > rank(module));
    let imports = upward.map(|name| format!("{path}: `{module}` may not import `{name}`, which is a higher layer"));
    // The executor's operators have types of their own with the name `State`.
    let extended = SHARED.iter().filter(|(owner, head)| ![*owner, "exec"].contains(&module) && code.contains(head));
    imports.chain(extended.map(|(owner, _)| format!("{path}: only `{owner}` may add methods to its type"))).collect()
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
    fn upward_imports_and_methods_of_shared_types_are_found() {
        let count = |file: &str, code: &str| findings(&format!("crates/lc-sql/src/{file}.rs"), code).len();
        assert_eq!(count("exec/scan", "use crate::expr::Expr; crate::plan::plan(); use crate::{table, schema};"), 0);
        assert_eq!(count("exec/scan", "use crate::ddl::lock_tables; use crate::{table, copy};"), 2);
        assert_eq!(["state/owners", "ddl"].map(|file| count(file, "\nimpl State {")), [0, 1]);
        assert_eq!([count("lib", "crate::session"), count("unknown", "")], [0, 1]);
    }
}
