//! The first line by which a script may declare flags, as in `#!lua flags=no-writes`.

use crate::Failure;

/// Whether a script declares that it does not write.
pub fn only_reads(text: &[u8]) -> bool {
    flags(text).is_ok_and(|flags| flags.contains(&"no-writes"))
}

/// Whether a script declares that it may copy restricted data into a table with a wider placement.
pub fn copies_restricted(text: &[u8]) -> bool {
    flags(text).is_ok_and(|flags| flags.contains(&"copy-restricted"))
}

/// The Lua of a script. The line break stays, so that errors name the right lines.
pub(crate) fn body(text: &[u8]) -> Result<&[u8], Failure> {
    flags(text).map_err(|why| Failure::Compile(why.to_owned()))?;
    Ok(&text[line(text).len()..])
}

/// The shebang without its line break; empty if there is none.
fn line(text: &[u8]) -> &[u8] {
    if text.starts_with(b"#!") { text.split(|&byte| byte == b'\n').next().unwrap_or_default() } else { &[] }
}

fn flags(text: &[u8]) -> Result<Vec<&str>, &'static str> {
    let mut words = std::str::from_utf8(line(text)).map_err(|_| "Invalid script shebang")?.split_whitespace();
    if words.next().is_some_and(|engine| engine != "#!lua") {
        return Err("Unexpected engine in script shebang: it begins with #!lua");
    }
    let mut flags = Vec::new();
    for word in words {
        let listed = word.strip_prefix("flags=").ok_or("Unknown lua shebang option: the only one is flags=")?;
        flags.extend(listed.split(',').filter(|flag| !flag.is_empty()));
    }
    match flags.iter().all(|flag| FLAGS.contains(flag)) {
        true => Ok(flags),
        false => Err(
            "Unexpected flag in script shebang: there are no-writes, copy-restricted, allow-oom, allow-stale, no-cluster and allow-cross-slot-keys",
        ),
    }
}

/// The flags of scripts and functions. All but the first two are about states that a node does not have, and make no difference.
pub const FLAGS: [&str; 6] =
    ["no-writes", "copy-restricted", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];
