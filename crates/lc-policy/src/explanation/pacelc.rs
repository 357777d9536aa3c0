//! The class of Abadi's PACELC: whether a partition costs availability or consistency, and whether normal operation
//! costs latency or consistency.

use crate::explanation::Counts;
use crate::{Policy, Read, Writers};

/// The class as `PA/EL`, and a sentence that explains it for this policy.
pub(super) fn class(policy: &Policy, counts: &Counts) -> (String, String) {
    let partition = if writes_stop(policy, counts) || reads_stop(policy, counts) { 'C' } else { 'A' };
    let otherwise = if counts.sees_all { 'C' } else { 'L' };
    let words = match counts.regions {
        1 if policy.writers == Writers::Any => {
            "one region stores the table, so partitions and cross-region latency do not affect it".to_owned()
        }
        _ => format!("{}; {}", when_cut_off(policy, counts), when_whole(policy, counts)),
    };
    (format!("P{partition}/E{otherwise}"), words)
}

fn writes_stop(policy: &Policy, counts: &Counts) -> bool {
    counts.regions > 1 && (counts.acks > 1 || policy.writers != Writers::Any)
}

fn reads_stop(policy: &Policy, counts: &Counts) -> bool {
    counts.regions > 1 && (counts.answers > 1 || matches!(policy.read, Read::Bounded(_) | Read::Strong))
}

fn when_cut_off(policy: &Policy, counts: &Counts) -> String {
    if !writes_stop(policy, counts) && !reads_stop(policy, counts) {
        return "during a partition, a region continues to write and read".to_owned();
    }
    if policy.writers == Writers::Any && counts.acks > 1 && counts.acks == counts.answers {
        return format!(
            "during a partition, a region reads and acknowledges writes only while it reaches {}",
            others(counts.acks - 1)
        );
    }
    let writes = match &policy.writers {
        Writers::Any if counts.acks > 1 => {
            format!("acknowledges writes only while it reaches {}", others(counts.acks - 1))
        }
        Writers::Any => "continues to write".to_owned(),
        Writers::Home(_) if policy.consensus => "writes only while it reaches a majority of regions".to_owned(),
        Writers::Home(_) => "writes only keys whose home it is".to_owned(),
    };
    let reads = match policy.read {
        Read::Quorum(_) if counts.answers > 1 => format!("reads only while it reaches {}", others(counts.answers - 1)),
        Read::Bounded(_) => format!("reads only until its data is staler than {}", bound(policy.read)),
        Read::Strong => "reads only while it reaches the primary".to_owned(),
        Read::Eventual | Read::Causal | Read::Session | Read::Quorum(_) => "continues to read local data".to_owned(),
    };
    format!("during a partition, a region {writes} and {reads}")
}

fn when_whole(policy: &Policy, counts: &Counts) -> String {
    if counts.sees_all {
        return "otherwise requests wait for other regions, so a read sees every acknowledged write".to_owned();
    }
    match policy.read {
        Read::Bounded(_) => format!("otherwise a read may miss writes from the last {}", bound(policy.read)),
        _ if counts.acks > 1 || counts.answers > 1 => {
            "otherwise requests wait for other regions, but for too few to guarantee that a read sees the last \
                acknowledged write"
                .to_owned()
        }
        _ => "otherwise no request waits for another region, and a read may miss a write that another region has just \
            acknowledged"
            .to_owned(),
    }
}

fn others(count: usize) -> String {
    match count {
        1 => "another region".to_owned(),
        count => format!("{count} others"),
    }
}

fn bound(read: Read) -> String {
    read.to_string().trim_start_matches("bounded(").trim_end_matches(')').to_owned()
}
