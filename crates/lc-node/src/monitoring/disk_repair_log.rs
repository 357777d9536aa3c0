//! Log messages about rows and journal parts that cannot be read from the disk, each step once.

use std::path::Path;

use lc_member::Member;

use crate::Node;

/// The last messages.
#[derive(Default)]
pub(crate) struct DiskRepairLog {
    doing: Option<&'static str>,
    trouble: Option<String>,
    /// Nothing was put aside, or its removal has been logged.
    nothing_aside: bool,
    journal_damage: Option<String>,
}

/// Logs the files that could not be opened at the start.
pub(crate) fn tell_put_aside(member: &Member, data_dir: &Path) {
    for (name, bytes) in member.put_aside() {
        let file = data_dir.join("records-aside").join(name).display().to_string();
        tracing::error!(file, bytes, "a part of the record store could not be opened and was set aside");
    }
}

impl DiskRepairLog {
    /// Logs news, if there is any.
    pub(crate) fn look(&mut self, node: &Node) {
        let (view, counters) = {
            let member = node.member.read();
            self.look_aside(&member);
            self.look_at_journal(&member);
            let view = member.disk_repair_view();
            if view.is_none() && self.doing.is_none() {
                return;
            }
            (view, member.snapshot().counters)
        };
        let Some(view) = view else {
            let (keys, bytes) = (counters.mended_keys, counters.mended_bytes);
            tracing::info!(
                keys,
                bytes,
                "all records are readable again; the keys lost since startup were recovered from other regions"
            );
            (self.doing, self.trouble) = (None, None);
            return;
        };
        if self.doing != Some(view.doing) {
            let (keys, stretches) = (view.keys, view.ranges);
            tracing::error!(keys, stretches, "some records on the disk cannot be read; {}", view.doing);
            self.doing = Some(view.doing);
        }
        if let Some(why) = view.trouble.as_ref().filter(|why| self.trouble.as_ref() != Some(why)) {
            tracing::error!("cannot recover the unreadable records yet: {why}");
        }
        self.trouble = view.trouble;
    }

    fn look_aside(&mut self, member: &Member) {
        if self.nothing_aside || !member.put_aside().is_empty() {
            return;
        }
        let files = member.snapshot().counters.files_put_aside;
        if files > 0 {
            tracing::info!(files, "deleted the files that were set aside, which are no longer needed");
        }
        self.nothing_aside = true;
    }

    fn look_at_journal(&mut self, member: &Member) {
        let found = member.health().journal_damage();
        if let Some(why) = found.filter(|_| self.journal_damage.as_deref() != found) {
            tracing::error!("a part of the journal cannot be read, so peers will catch up by state transfer: {why}");
            self.journal_damage = Some(why.to_owned());
        }
    }
}
