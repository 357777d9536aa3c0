//! `FUNCTION`: libraries of named functions, which every region has.
//!
//! They are fields of one hash, so they merge, are backed up and reach new regions like any record: `l:` and a library's name with its text, `f:` and a
//! function's name with its library, flags and description, a line each.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::limits::VALUE_BYTES_MAX;
use lc_core::wire::{Reader, put_bytes};
use lc_crdt::Kind;
use lc_script::{FLAGS, Limits, Script, Value};

use super::eval;
use crate::arguments::{Args, is};
use crate::commands::subcommand::{Subcommands, help};
use crate::glob;
use crate::import_records;
use crate::reply_wire;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static COMMAND: Command = Command {
    name: "function",
    arity: Arity::AtLeast(1),
    group: Group::Scripts,
    keys: KeySpec::NONE,
    syntax: "LOAD [REPLACE] code | DELETE name | FLUSH [ASYNC | SYNC] | LIST [LIBRARYNAME pattern] [WITHCODE] | DUMP | RESTORE dump [FLUSH | APPEND | REPLACE] | STATS | KILL | IMPORT BEGIN id node region | IMPORT END id | HELP",
    summary: "Manages the function libraries for FCALL, which are stored in the hash `lightcone:functions`. IMPORT is for `lightcone import`, which records its attempts there.",
    concurrent: "Libraries merge independently; for the same name, the latest write wins.",
    run: Run::Write(run),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "FUNCTION",
    offered: &[
        ("load", Arity::Between(1, 2)),
        ("delete", Arity::Exactly(1)),
        ("flush", Arity::AtLeast(0)),
        ("list", Arity::Between(0, 3)),
        ("stats", Arity::Exactly(0)),
        ("dump", Arity::Exactly(0)),
        ("restore", Arity::AtLeast(1)),
        ("kill", Arity::Exactly(0)),
        ("import", Arity::Between(2, 4)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[],
};

/// A function that was found.
pub(crate) struct Found {
    /// A script that loads its library and calls it.
    pub script: Bytes,
    /// Whether it has the flag `no-writes`.
    pub only_reads: bool,
    /// Whether it has the flag `copy-restricted`.
    pub copies_restricted: bool,
}

/// A function as its library registers it.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Function {
    name: String,
    flags: String,
    description: String,
}

/// Whether a subcommand writes the hash of the libraries.
pub(crate) fn writes(subcommand: &[u8]) -> bool {
    ["load", "delete", "flush", "restore", "import"].iter().any(|name| is(subcommand, name))
}

/// Whether a command runs under the dials of that hash, which its arguments do not name. `IMPORT` is never forwarded.
pub(crate) fn changes_libraries(command: &Command, args: Args<'_>) -> bool {
    let is_change = |word: &&[u8]| writes(word) && !is(word, "import");
    command.name == COMMAND.name && args.first().is_some_and(is_change)
}

/// Finds a function by its name.
pub(crate) fn find(view: &View<'_>, name: &[u8]) -> Result<Found, Error> {
    let missing = || Error::caller("Function not found");
    let (library, function) = named(view, name)?.ok_or_else(missing)?;
    let code = view.field(KEY, &field(LIBRARY, library.as_bytes()))?.ok_or_else(missing)?;
    // The name has letters, digits and underscores only, so it needs no quoting.
    let end = format!("return __functions['{}'].callback(KEYS, ARGV)", function.name);
    Ok(Found {
        script: script(&code, &end).into(),
        only_reads: function.flags.split(',').any(|flag| flag == "no-writes"),
        copies_restricted: function.flags.split(',').any(|flag| flag == "copy-restricted"),
    })
}

/// The function of this name in any case, with its library.
fn named(view: &View<'_>, name: &[u8]) -> Result<Option<(String, Function)>, Error> {
    match view.field(KEY, &field(FUNCTION, name))? {
        Some(about) => Ok(about_of(name, &about)),
        None => Ok(functions(view)?.into_iter().find(|(_, function)| is(name, &function.name))),
    }
}

/// Removes every key, and then stores the libraries and the lists of erased keys again: they belong to no database.
/// Returns false, and removes nothing, if these lists are too large for that.
pub(crate) fn clear_all_other_keys(txn: &mut Txn<'_>) -> Result<bool, Error> {
    let Some(lists) = txn.saved_erasure_lists()? else { return Ok(false) };
    let fields = if txn.view().kind(KEY)? == Some(Kind::Hash) { txn.view().pairs(KEY)? } else { Vec::new() };
    txn.clear()?;
    fields.iter().try_for_each(|(field, value)| txn.put_element(KEY, Kind::Hash, field, value).map(drop))?;
    lists.write(txn).map(|()| true)
}

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    match sub.lower().as_str() {
        "load" => load(txn, sub.args),
        "delete" => {
            let name = sub.args[0];
            if !remove(txn, name)? {
                return Err(Error::caller("Library not found"));
            }
            Ok(Reply::OK)
        }
        "flush" if sub.args.len() > 1 => Err(sub.wrong_arguments()),
        "flush" if sub.args.iter().all(|word| is(word, "async") || is(word, "sync")) => {
            flush(txn)?;
            Ok(Reply::OK)
        }
        "flush" => Err(Error::caller("FUNCTION FLUSH only supports SYNC|ASYNC option")),
        "list" => list(&txn.view(), sub.args),
        "stats" => stats(&txn.view()),
        "dump" => dump(&txn.view()),
        "restore" if sub.args.len() > 2 => Err(sub.wrong_arguments()),
        "restore" => restore(txn, sub.args),
        "kill" => super::script::kill(),
        "import" => import_records::change(txn, sub.args),
        "help" => Ok(help(HELP)),
        _ => Err(sub.unknown()),
    }
}

fn load(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (replaces, code) = match args {
        [word, code] if is(word, "replace") => (true, *code),
        [word, _] => return Err(Error::caller(format!("Unknown option given: {}", String::from_utf8_lossy(word)))),
        args => (false, args[0]),
    };
    let (name, functions) = (library_name(code)?, registered(code)?);
    let is_there = txn.view().field(KEY, &field(LIBRARY, name.as_bytes()))?.is_some();
    if is_there && !replaces {
        return Err(Error::caller(format!("Library '{name}' already exists")));
    }
    let others = self::functions(&txn.view())?.into_iter().filter(|(library, _)| library != name);
    let taken: BTreeSet<String> = others.map(|(_, function)| function.name.to_ascii_lowercase()).collect();
    for function in &functions {
        if taken.contains(&function.name.to_ascii_lowercase()) {
            return Err(Error::caller(format!("Function {} already exists", function.name)));
        }
    }
    remove(txn, name.as_bytes())?;
    txn.put_element(KEY, Kind::Hash, &field(LIBRARY, name.as_bytes()), code)?;
    for Function { name: function, flags, description } in functions {
        let about = format!("{name}\n{flags}\n{description}");
        txn.put_element(KEY, Kind::Hash, &field(FUNCTION, function.as_bytes()), about.as_bytes())?;
    }
    Ok(Reply::bulk(name))
}

fn flush(txn: &mut Txn<'_>) -> Result<(), Error> {
    for field in txn.view().fields(KEY, Kind::Hash)? {
        if import_records::writer_of(&field).is_none() {
            txn.remove_element(KEY, Kind::Hash, &field)?;
        }
    }
    Ok(())
}

/// The texts of all libraries: [`DUMP`], then for each its length and itself.
fn dump(view: &View<'_>) -> Result<Reply, Error> {
    let mut bytes = DUMP.to_vec();
    libraries(view)?.iter().for_each(|(_, code)| put_bytes(&mut bytes, code));
    Ok(Reply::Bulk(bytes.into()))
}

fn restore(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let policy = args.get(1).copied().unwrap_or(b"APPEND");
    if !["flush", "append", "replace"].iter().any(|name| is(policy, name)) {
        return Err(Error::caller("Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE."));
    }
    let wrong = || Error::caller("DUMP payload version or checksum are wrong");
    let mut reader = Reader::new(Bytes::copy_from_slice(args[0].strip_prefix(DUMP).ok_or_else(wrong)?));
    if is(policy, "flush") {
        flush(txn)?;
    }
    while reader.remaining() > 0 {
        let code = reader.bytes(VALUE_BYTES_MAX, "library").map_err(|_| wrong())?;
        let words: &[&[u8]] = if is(policy, "replace") { &[b"REPLACE", &code] } else { &[&code] };
        load(txn, words)?;
    }
    Ok(Reply::OK)
}

/// Removes a library with its functions; returns whether it was there.
fn remove(txn: &mut Txn<'_>, library: &[u8]) -> Result<bool, Error> {
    for (of, function) in functions(&txn.view())? {
        if of.as_bytes() == library {
            txn.remove_element(KEY, Kind::Hash, &field(FUNCTION, function.name.as_bytes()))?;
        }
    }
    txn.remove_element(KEY, Kind::Hash, &field(LIBRARY, library))
}

/// The name in the first line of a library, as in `#!lua name=mylib`.
fn library_name(code: &[u8]) -> Result<&str, Error> {
    let first = code.split(|&byte| byte == b'\n').next().unwrap_or_default();
    let first = std::str::from_utf8(first).ok().and_then(|line| line.strip_prefix("#!"));
    let mut words = first.ok_or_else(|| Error::caller("Missing library metadata"))?.split_whitespace();
    match words.next() {
        Some(engine) if engine.eq_ignore_ascii_case("lua") => {}
        engine => return Err(Error::caller(format!("Engine '{}' not found", engine.unwrap_or_default()))),
    }
    let name = words.next().and_then(|word| word.strip_prefix("name="));
    let name = name.ok_or_else(|| Error::caller("Library name was not given"))?;
    if let Some(more) = words.next() {
        return Err(Error::caller(format!("Invalid metadata value given: {more}")));
    }
    if is_name(name) { Ok(name) } else { Err(Error::caller(WRONG_NAME)) }
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Runs a library's text to see which functions it registers.
fn registered(code: &[u8]) -> Result<Vec<Function>, Error> {
    let (text, limits) = (script(code, TELL_FUNCTIONS), Limits::default());
    let refused = Value::Error(b"ERR redis.call and redis.pcall can only be called from a function".to_vec());
    let outcome = lc_script::run(&Script { text: &text, keys: &[], arguments: &[] }, limits, &mut |_| refused.clone());
    let Value::Array(told) = outcome.map_err(|failure| eval::refusal(failure, limits))? else {
        return Err(Error::caller("a library must not return anything"));
    };
    let text = |value: &Value| match value {
        Value::Bulk(bytes) => String::from_utf8_lossy(bytes).replace('\n', " "),
        _ => String::new(),
    };
    // Checked only when a library is loaded, so that those stored by earlier releases still run.
    if told.as_chunks::<4>().0.iter().any(|part| !text(&part[3]).is_empty()) {
        return Err(Error::caller(
            "Error registering functions: ERR unknown argument given to redis.register_function",
        ));
    }
    let mut functions: Vec<Function> = told
        .as_chunks::<4>()
        .0
        .iter()
        .map(|part| Function { name: text(&part[0]), flags: text(&part[1]), description: text(&part[2]) })
        .collect();
    functions.sort_by(|a, b| a.name.cmp(&b.name));
    if functions.is_empty() {
        return Err(Error::caller("No functions registered"));
    }
    if functions.iter().any(|function| !is_name(&function.name)) {
        return Err(Error::caller(WRONG_NAME));
    }
    let mut flags = functions.iter().flat_map(|function| function.flags.split_terminator(','));
    if let Some(flag) = flags.find(|flag| !FLAGS.contains(flag)) {
        return Err(Error::caller(format!("unknown flag given: {flag}; valid flags: {}", FLAGS.join(", "))));
    }
    Ok(functions)
}

/// The text of a library with a first line that lets it register functions, and with this at its end.
fn script(code: &[u8], end: &str) -> Vec<u8> {
    let body = code.iter().position(|&byte| byte == b'\n').map_or(&[][..], |at| &code[at..]);
    // As a function of its own, the text may end with `return`.
    [REGISTER.as_bytes(), b" local function __library(...)", body, b"\nend __library() ", end.as_bytes()].concat()
}

fn list(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (mut pattern, mut with_code, mut rest) = (b"*".as_slice(), false, args);
    while let Some((word, more)) = rest.split_first() {
        rest = match more.split_first() {
            _ if is(word, "withcode") => {
                with_code = true;
                more
            }
            Some((given, more)) if is(word, "libraryname") => {
                pattern = given;
                more
            }
            None if is(word, "libraryname") => return Err(Error::caller("library name argument was not given")),
            _ => return Err(Error::caller(format!("Unknown argument {}", String::from_utf8_lossy(word)))),
        };
    }
    let (all, mut shown) = (functions(view)?, Vec::new());
    for (name, code) in libraries(view)? {
        if !glob::matches(pattern, name.as_bytes()) {
            continue;
        }
        let of_library =
            all.iter().filter(|(library, _)| *library == name).map(|(_, function)| shown_function(function));
        let mut parts = vec![
            (Reply::bulk("library_name"), Reply::bulk(&name)),
            (Reply::bulk("engine"), Reply::bulk("LUA")),
            (Reply::bulk("functions"), Reply::Array(of_library.collect())),
        ];
        if with_code {
            parts.push((Reply::bulk("library_code"), Reply::Bulk(code)));
        }
        shown.push(Reply::Map(parts));
    }
    Ok(Reply::Array(shown))
}

fn shown_function(function: &Function) -> Reply {
    let description = Some(&function.description).filter(|text| !text.is_empty());
    let flags = function.flags.split(',').filter(|flag| !flag.is_empty());
    let flags = flags.map(|flag| reply_wire::word(flag.to_owned().into()));
    Reply::Map(vec![
        (Reply::bulk("name"), Reply::bulk(&function.name)),
        (Reply::bulk("description"), description.map_or(Reply::Nil, Reply::bulk)),
        (Reply::bulk("flags"), Reply::Set(flags.collect())),
    ])
}

fn stats(view: &View<'_>) -> Result<Reply, Error> {
    let engine = Reply::Map(vec![
        (Reply::bulk("libraries_count"), Reply::count(libraries(view)?.len())),
        (Reply::bulk("functions_count"), Reply::count(functions(view)?.len())),
    ]);
    Ok(Reply::Map(vec![
        (Reply::bulk("running_script"), Reply::Nil),
        (Reply::bulk("engines"), Reply::Map(vec![(Reply::bulk("LUA"), engine)])),
    ]))
}

/// Every library with its text, by name.
fn libraries(view: &View<'_>) -> Result<Vec<(String, Bytes)>, Error> {
    let mut found = Vec::new();
    for field in view.fields(KEY, Kind::Hash)? {
        if let Some(name) = field.strip_prefix(LIBRARY)
            && let Some(code) = view.field(KEY, &field)?
        {
            found.push((String::from_utf8_lossy(name).into_owned(), code));
        }
    }
    found.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(found)
}

/// Every function with the name of its library, by name.
fn functions(view: &View<'_>) -> Result<Vec<(String, Function)>, Error> {
    let mut found = Vec::new();
    for field in view.fields(KEY, Kind::Hash)? {
        if let Some(name) = field.strip_prefix(FUNCTION)
            && let Some(about) = view.field(KEY, &field)?
        {
            found.extend(about_of(name, &about));
        }
    }
    found.sort_by(|a, b| a.1.name.cmp(&b.1.name));
    Ok(found)
}

/// A function's library, and the function, as the hash has them.
fn about_of(name: &[u8], about: &[u8]) -> Option<(String, Function)> {
    let mut lines = std::str::from_utf8(about).ok()?.splitn(3, '\n');
    let (library, flags, description) = (lines.next()?.to_owned(), lines.next()?.to_owned(), lines.next()?.to_owned());
    let name = String::from_utf8(name.to_vec()).ok()?;
    Some((library, Function { name, flags, description }))
}

fn field(kind: &[u8], name: &[u8]) -> Vec<u8> {
    [kind, name].concat()
}

/// The hash with all libraries. It belongs to the table `lightcone`, if one is declared.
const KEY: &[u8] = lc_policy::FUNCTIONS_KEY;
/// The beginning of a dump. Those of Redis begin otherwise, and are refused.
const DUMP: &[u8] = b"lightcone functions 1\n";
const LIBRARY: &[u8] = b"l:";
const FUNCTION: &[u8] = b"f:";
const WRONG_NAME: &str =
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";
/// Stands in place of a library's first line, so that errors keep their line numbers.
const REGISTER: &str = "local __functions = {} local redis = setmetatable({register_function = function(name, callback) \
    local f = type(name) == 'table' and name or {function_name = name, callback = callback} \
    if type(f.function_name) ~= 'string' or type(f.callback) ~= 'function' then error('redis.register_function needs a name and a function', 2) end \
    if __functions[f.function_name] then error('Function already exists in the library', 2) end \
    __functions[f.function_name] = f end}, {__index = redis})";
const TELL_FUNCTIONS: &str = "local told = {} for name, f in pairs(__functions) do table.insert(told, name) \
    table.insert(told, table.concat(f.flags or {}, ',')) table.insert(told, f.description or '') \
    local known, is_known = {function_name = true, callback = true, flags = true, description = true}, true \
    for argument in pairs(f) do is_known = is_known and known[argument] end \
    table.insert(told, is_known and '' or 'unknown') end return told";

const HELP: &[&str] = &[
    "FUNCTION subcommand ...:",
    "LOAD [REPLACE] code -- stores a library and returns its name",
    "DELETE name -- removes a library with its functions",
    "FLUSH [ASYNC|SYNC] -- removes all libraries",
    "LIST [LIBRARYNAME pattern] [WITHCODE] -- lists the libraries and their functions",
    "DUMP -- serializes all libraries for RESTORE",
    "RESTORE dump [FLUSH|APPEND|REPLACE] -- loads the libraries from a dump",
    "STATS -- returns the number of libraries and functions",
    "KILL -- as SCRIPT KILL",
    "IMPORT BEGIN id node region | END id -- used by `lightcone import` to record an attempt",
    "HELP -- this text",
];

#[cfg(test)]
mod tests {
    use crate::Reply;
    use crate::testing::{Replica, settle, show};

    const COUNTER: &str = "#!lua name=counters\nlocal step = 2\nredis.register_function('up', function(keys, args) return redis.call('INCRBY', keys[1], step * args[1]) end)\nredis.register_function{function_name='now', callback=function(keys) return redis.call('GET', keys[1]) end, flags={'no-writes'}, description='reads'}";

    fn run(replica: &mut Replica, words: &[&str]) -> String {
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        show(&replica.reply(&words))
    }

    #[test]
    fn a_function_runs_in_every_region_that_has_heard_of_its_library() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        assert_eq!(run(&mut paris, &["FUNCTION", "LOAD", COUNTER]), "counters");
        assert_eq!(run(&mut tokyo, &["FCALL", "up", "1", "visits", "3"]), "ERR Function not found");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(run(&mut tokyo, &["FCALL", "up", "1", "visits", "3"]), "6");
        assert_eq!(run(&mut tokyo, &["FCALL_RO", "now", "1", "visits"]), "6");
        assert!(run(&mut tokyo, &["FCALL_RO", "up", "1", "visits", "1"]).contains("write flag"));
        assert!(run(&mut paris, &["FUNCTION", "LOAD", COUNTER]).contains("already exists"));
        assert_eq!(run(&mut paris, &["FUNCTION", "LOAD", "REPLACE", COUNTER]), "counters");
        assert_eq!(run(&mut paris, &["FUNCTION", "DELETE", "counters"]), "OK");
        assert_eq!(run(&mut paris, &["FUNCTION", "DELETE", "counters"]), "ERR Library not found");
        assert_eq!(run(&mut paris, &["EXISTS", "lightcone:functions"]), "0");
    }

    #[test]
    fn functions_use_the_keys_of_the_selected_database() {
        let mut paris = Replica::new(1);
        run(&mut paris, &["FUNCTION", "LOAD", COUNTER]);
        run(&mut paris, &["SELECT", "1"]);
        assert_eq!(run(&mut paris, &["FCALL", "up", "1", "visits", "1"]), "2");
        assert_eq!(run(&mut paris, &["FCALL_RO", "now", "1", "visits"]), "2");
        run(&mut paris, &["SELECT", "0"]);
        assert_eq!(run(&mut paris, &["GET", "db1:visits"]), "2");
    }

    #[test]
    fn a_library_outlives_every_flush_and_is_no_key() {
        let mut paris = Replica::new(1);
        assert_eq!(run(&mut paris, &["FUNCTION", "LOAD", &format!("{COUNTER} return")]), "counters");
        for (other, flush) in [("a", "FLUSHALL"), ("a", "FLUSHDB"), ("db1:a", "FLUSHDB")] {
            paris.run(&format!("SET {other} 1"));
            assert_eq!(paris.run(flush), "OK");
            assert_eq!(["KEYS *", "DBSIZE", "RANDOMKEY"].map(|line| paris.run(line)), ["[]", "0", "nil"]);
            assert_eq!(paris.run("FCALL UP 1 visits 1"), "2");
        }
    }

    #[test]
    fn a_wrong_library_is_refused_with_the_reason() {
        let mut paris = Replica::new(1);
        for (code, why) in [
            ("return 1", "Missing library metadata"),
            ("#!js name=a\n", "Engine 'js' not found"),
            ("#!lua\nreturn 1", "Library name was not given"),
            ("#!lua name=a-b\n", "can only contain"),
            ("#!lua name=a\n", "No functions registered"),
            ("#!lua name=a\nredis.call('GET', 'a')", "can only be called from a function"),
            ("#!lua name=a\nredis.register_function('f', 1)", "needs a name and a function"),
            ("#!lua name=a\nredis.register_function{function_name='f', callback=type, flags={'x'}}", "unknown flag"),
            ("#!lua name=a\nif", "Error compiling"),
        ] {
            let refused = run(&mut paris, &["FUNCTION", "LOAD", code]);
            assert!(refused.contains(why), "{code}: {refused}");
        }
    }

    #[test]
    fn a_dump_brings_every_library_back() {
        let mut paris = Replica::new(1);
        run(&mut paris, &["FUNCTION", "LOAD", COUNTER]);
        let Reply::Bulk(dump) = paris.reply(&[b"FUNCTION", b"DUMP"]) else { panic!("bytes") };
        assert!(show(&paris.reply(&[b"FUNCTION", b"RESTORE", &dump])).contains("already exists"));
        for policy in ["FLUSH", "REPLACE"] {
            assert_eq!(paris.reply(&[b"FUNCTION", b"RESTORE", &dump, policy.as_bytes()]), Reply::OK);
        }
        run(&mut paris, &["FUNCTION", "FLUSH"]);
        assert_eq!(paris.reply(&[b"FUNCTION", b"RESTORE", &dump]), Reply::OK);
        assert_eq!(run(&mut paris, &["FCALL", "up", "1", "visits", "1"]), "2");
        assert!(run(&mut paris, &["FUNCTION", "RESTORE", "junk"]).contains("payload"));
        assert!(show(&paris.reply(&[b"FUNCTION", b"RESTORE", &dump, b"MERGE"])).contains("policy"));
    }
}
