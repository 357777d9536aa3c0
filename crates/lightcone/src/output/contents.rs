//! What a backup or a restored node has, in words.

use lc_catalogue::{DatabaseState, Setup};

/// Such as `3 keys and the SQL database shop`. Rows are not among the keys.
pub fn contents(keys: u64, setup: Option<&Setup>) -> String {
    let open = setup.iter().flat_map(|it| &it.databases).filter(|(_, database)| database.state == DatabaseState::Open);
    let names = Vec::from_iter(open.map(|(name, _)| name.as_str()));
    let databases = format!("the SQL database{} {}", if names.len() == 1 { "" } else { "s" }, names.join(", "));
    match (keys, names.is_empty()) {
        (_, true) => format!("{keys} keys"),
        (0, false) => databases,
        (_, false) => format!("{keys} keys and {databases}"),
    }
}
