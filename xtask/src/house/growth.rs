//! Keeps `Member` and `Node` from growing. A feature owns its state, and its methods borrow what they need.
//!
//! Lower a limit when its count falls.

use super::Finding;

const MEMBER_METHODS_MAX: usize = 818;
const NODE_METHODS_MAX: usize = 496;
const LOCKING_FILES_MAX: usize = 73;

/// The sums over the files seen so far.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Counts {
    member_methods: usize,
    node_methods: usize,
    locking_files: usize,
}

impl Counts {
    /// Counts the masked code of the file at `path`, unless the file holds only tests.
    pub fn add(&mut self, path: &str, code: &str) {
        if path.ends_with("/tests.rs") {
            return;
        }
        if path.starts_with("crates/lc-member/src/") {
            self.member_methods += methods("Member", code);
        } else if path.starts_with("crates/lc-node/src/") {
            self.node_methods += methods("Node", code);
            self.locking_files += usize::from(takes_lock(code));
        }
    }

    /// A finding for each count above its limit.
    pub fn findings(&self) -> Vec<Finding> {
        let counts = [
            ("methods of `Member`", self.member_methods, MEMBER_METHODS_MAX),
            ("methods of `Node`", self.node_methods, NODE_METHODS_MAX),
            ("files that take the member's lock", self.locking_files, LOCKING_FILES_MAX),
        ];
        let exceeded = counts.into_iter().filter(|(_, count, limit)| count > limit);
        exceeded
            .map(|(what, count, limit)| format!("{}: there are {count} {what}, {limit} are allowed", file!()))
            .collect()
    }
}

/// The number of functions in a type's inherent `impl` blocks. Relies on rustfmt's indentation.
fn methods(name: &str, code: &str) -> usize {
    let (mut count, mut is_inside) = (0, false);
    for line in code.lines() {
        if let Some(implemented) = line.strip_prefix("impl ").and_then(|rest| rest.strip_suffix(" {")) {
            is_inside = !implemented.contains(" for ") && implemented.rsplit("::").next() == Some(name);
        } else if line.starts_with('}') {
            is_inside = false;
        } else if is_inside && !line.starts_with("     ") {
            count += usize::from(line.contains(" fn "));
        }
    }
    count
}

fn takes_lock(code: &str) -> bool {
    let code: String = code.split_whitespace().collect();
    [".member.read", ".member.write", ".member.try_", ".member.upgradable_"].iter().any(|call| code.contains(call))
}

#[cfg(test)]
mod tests {
    use super::{Counts, LOCKING_FILES_MAX, MEMBER_METHODS_MAX, NODE_METHODS_MAX, methods};

    #[test]
    fn only_inherent_methods_of_the_type_count() {
        let body =
            "{\n    pub async fn a() {\n        fn nested() {}\n    }\n\n    fn b() {}\n}\nmod c {\n    fn d() {}\n}\n";
        for (head, count) in [("Node", 2), ("crate::Node", 2), ("NodeRuntime", 0), ("Host for crate::Node", 0)] {
            assert_eq!(methods("Node", &format!("impl {head} {body}")), count, "{head}");
        }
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
            member_methods: MEMBER_METHODS_MAX,
            node_methods: NODE_METHODS_MAX,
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
