//! Keeps `Member` and `Node` from growing. A feature owns its state, and its methods borrow what they need.
//!
//! Lower a limit when its count falls.

use super::Finding;

const MEMBER_FUNCTIONS_MAX: usize = 754;
const NODE_FUNCTIONS_MAX: usize = 917;
const LOCKING_FILES_MAX: usize = 73;

/// The sums over the files seen so far.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Counts {
    member_functions: usize,
    node_functions: usize,
    locking_files: usize,
}

impl Counts {
    /// Counts the masked code of the file at `path`, unless the file holds only tests.
    pub fn add(&mut self, path: &str, code: &str) {
        if path.ends_with("/tests.rs") {
            return;
        }
        if path.starts_with("crates/lc-member/src/") {
            self.member_functions += functions("Member", code);
        } else if path.starts_with("crates/lc-node/src/") {
            self.node_functions += functions("Node", code);
            self.locking_files += usize::from(takes_lock(code));
        }
    }

    /// A finding for each count above its limit.
    pub fn findings(&self) -> Vec<Finding> {
        let counts = [
            ("functions that take `Member`", self.member_functions, MEMBER_FUNCTIONS_MAX),
            ("functions that take `Node`", self.node_functions, NODE_FUNCTIONS_MAX),
            ("files that take the member's lock", self.locking_files, LOCKING_FILES_MAX),
        ];
        let exceeded = counts.into_iter().filter(|(_, count, limit)| count > limit);
        exceeded
            .map(|(what, count, limit)| format!("{}: there are {count} {what}, {limit} are allowed", file!()))
            .collect()
    }
}

/// The number of functions that are in a type's inherent `impl` blocks, or have a parameter of that type. Relies on
/// rustfmt's indentation.
fn functions(name: &str, code: &str) -> usize {
    let code = code.split("\nmod tests {").next().unwrap_or(code);
    let (mut count, mut is_inside, mut rest) = (0, false, code);
    for line in code.split_inclusive('\n') {
        if let Some(implemented) = line.strip_prefix("impl ").and_then(|rest| rest.strip_suffix(" {\n")) {
            is_inside = !implemented.contains(" for ") && implemented.rsplit("::").next() == Some(name);
        } else if line.starts_with('}') {
            is_inside = false;
        } else if line.starts_with("fn ") || line.contains(" fn ") {
            let is_method = is_inside && !line.starts_with("     ");
            count += usize::from(is_method || has_parameter(name, rest));
        }
        rest = &rest[line.len()..];
    }
    count
}

/// Whether the function with which `code` begins names the type before its result and its body.
fn has_parameter(name: &str, code: &str) -> bool {
    let signature = code.split(['{', ';']).next().unwrap_or(code);
    let parameters = signature.rsplit_once(") ->").map_or(signature, |(parameters, _)| parameters);
    parameters.split(|letter: char| !letter.is_alphanumeric() && letter != '_').any(|word| word == name)
}

fn takes_lock(code: &str) -> bool {
    let code: String = code.split_whitespace().collect();
    [".member.read", ".member.write", ".member.try_", ".member.upgradable_"].iter().any(|call| code.contains(call))
}

#[cfg(test)]
mod tests {
    use super::{Counts, LOCKING_FILES_MAX, MEMBER_FUNCTIONS_MAX, NODE_FUNCTIONS_MAX, functions};

    #[test]
    fn only_inherent_methods_of_the_type_count() {
        let body =
            "{\n    pub async fn a() {\n        fn nested() {}\n    }\n\n    fn b() {}\n}\nmod c {\n    fn d() {}\n}\n";
        for (head, count) in [("Node", 2), ("crate::Node", 2), ("NodeRuntime", 0), ("Host for crate::Node", 0)] {
            assert_eq!(functions("Node", &format!("impl {head} {body}")), count, "{head}");
        }
    }

    #[test]
    fn a_function_counts_if_it_takes_the_type() {
        let taking = "fn a(node: &Node) {}\nimpl B {\n    fn b(\n        node: Arc<Node>,\n    ) -> u8 {\n    }\n}\n";
        let others = "fn c(id: NodeId) -> Node {}\nfn d() { Node::new() }\nmod tests {\n    fn e(node: Node) {}\n}\n";
        assert_eq!([taking, others].map(|code| functions("Node", code)), [2, 0]);
    }

    #[test]
    fn a_locking_file_counts_once_and_tests_do_not_count() {
        let mut counts = Counts::default();
        counts.add("crates/lc-node/src/a.rs", "node.member.read(); node.member.write();");
        counts.add("crates/lc-node/src/b.rs", "self\n    .member\n    .try_read_for(time)");
        counts.add("crates/lc-node/src/c.rs", "member.read(key)");
        counts.add("crates/lc-node/src/c/tests.rs", "node.member.read()");
        assert_eq!(counts, Counts { locking_files: 2, ..Counts::default() });
    }

    #[test]
    fn each_count_fails_once_it_exceeds_its_limit() {
        let mut counts = Counts {
            member_functions: MEMBER_FUNCTIONS_MAX,
            node_functions: NODE_FUNCTIONS_MAX,
            locking_files: LOCKING_FILES_MAX,
        };
        counts.add("crates/lc-raft/src/a.rs", "impl Member {\n    fn a() {}\n}\n");
        assert_eq!(counts.findings(), [""; 0]);
        counts.add("crates/lc-member/src/a.rs", "impl Member {\n    fn a() {}\n}\n");
        assert_eq!(counts.findings().len(), 1);
        counts.add("crates/lc-node/src/a.rs", "impl Node {\n    fn a() { self.member.read(); }\n}\n");
        assert_eq!(counts.findings().len(), 3);
    }
}
