//! Determines when changed files are read. Pure state, without a file or a clock.

use std::path::Path;

/// The content of some files as a hash, so that secrets are not stored twice.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Content([u8; 32]);

impl Content {
    pub fn of(files: &[&Path]) -> Content {
        let mut all = Vec::new();
        for file in files {
            // An unreadable file must differ from every readable one.
            let (read, bytes) = match std::fs::read(file) {
                Ok(bytes) => (1, bytes),
                Err(error) => (0, error.to_string().into_bytes()),
            };
            all.push(read);
            all.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
            all.extend_from_slice(&bytes);
        }
        Content(lc_net::sha256(&all))
    }
}

/// The contents seen at previous checks.
#[derive(Default)]
pub struct Seen {
    in_force: Option<Content>,
    refused: Option<Content>,
    last: Option<Content>,
}

/// The action after a check of the files.
#[derive(PartialEq, Eq, Debug)]
pub enum Look {
    /// The content is unchanged, or was refused and has not changed since, or may still be being written.
    Leave,
    /// The files have the content that is in force again.
    Back,
    /// Read the files. `first`: nothing was read since the start.
    Take { first: bool },
}

impl Seen {
    /// Certificate and key are two files that are replaced one after the other, so a change is applied only once two checks have seen it. With
    /// `asked`, the operator has finished writing, and the change is applied at once.
    pub fn look(&mut self, content: Content, asked: bool) -> Look {
        let settled = self.last.replace(content) == Some(content);
        let first = self.in_force.is_none() && self.refused.is_none();
        if self.in_force == Some(content) {
            return if self.refused.take().is_some() { Look::Back } else { Look::Leave };
        }
        if first || asked || settled && self.refused != Some(content) { Look::Take { first } } else { Look::Leave }
    }

    pub fn took(&mut self, content: Content, good: bool) {
        if good {
            (self.in_force, self.refused) = (Some(content), None);
        } else {
            self.refused = Some(content);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Content, Look, Seen};

    const OLD: Content = Content([1; 32]);
    const HALF: Content = Content([2; 32]);
    const NEW: Content = Content([3; 32]);

    fn running() -> Seen {
        let mut seen = Seen::default();
        assert_eq!(seen.look(OLD, false), Look::Take { first: true });
        seen.took(OLD, true);
        seen
    }

    #[test]
    fn a_change_is_taken_once_nobody_writes_any_more() {
        let mut seen = running();
        assert_eq!(seen.look(OLD, false), Look::Leave);
        assert_eq!(seen.look(HALF, false), Look::Leave);
        assert_eq!(seen.look(NEW, false), Look::Leave);
        assert_eq!(seen.look(NEW, false), Look::Take { first: false });
        seen.took(NEW, true);
        assert_eq!(seen.look(NEW, true), Look::Leave);
    }

    #[test]
    fn what_cannot_be_used_is_tried_once_and_again_when_somebody_asks() {
        let mut seen = running();
        seen.look(HALF, false);
        assert_eq!(seen.look(HALF, false), Look::Take { first: false });
        seen.took(HALF, false);
        assert_eq!(seen.look(HALF, false), Look::Leave);
        assert_eq!(seen.look(HALF, true), Look::Take { first: false });
        seen.took(HALF, false);
        assert_eq!(seen.look(OLD, false), Look::Back);
        assert_eq!(seen.look(OLD, false), Look::Leave);
    }

    #[test]
    fn somebody_who_asks_does_not_wait_for_a_second_look() {
        assert_eq!(running().look(NEW, true), Look::Take { first: false });
    }

    #[test]
    fn a_file_that_is_not_there_is_no_empty_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("node.pem");
        let missing = Content::of(&[&file]);
        std::fs::write(&file, "").expect("written");
        let empty = Content::of(&[&file]);
        assert_ne!(missing, empty);
        assert_eq!(empty, Content::of(&[&file]));
    }
}
