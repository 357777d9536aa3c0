//! `ACL`: the users of the cluster.

use lc_acl::{Right, Selector, User, UserChange, hex, parse_rules};

use crate::arguments::{Args, int, is, shown};
use crate::commands::subcommand::{Subcommands, help};
use crate::commands::{find, subcommands_of};
use crate::permissions::{categories, check_command_rules};
use crate::{AccessPolicy, Arity, COMMANDS, Command, Error, Group, Host, KeySpec, Reply, Run, Session};

pub(crate) static COMMAND: Command = Command {
    name: "acl",
    arity: Arity::AtLeast(1),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "SETUSER username [rule ...] | GETUSER username | DELUSER username [username ...] | USERS | LIST | WHOAMI | CAT [category] | GENPASS [bits] | DRYRUN username command [arg ...] | LOG [count | RESET] | EDGE username | HELP",
    summary: "Shows and changes the users of the whole cluster. A change needs a majority of the nodes.",
    concurrent: "",
    run: Run::Session(run),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "ACL",
    offered: &[
        ("setuser", Arity::AtLeast(1)),
        ("getuser", Arity::Exactly(1)),
        ("deluser", Arity::AtLeast(1)),
        ("users", Arity::Exactly(0)),
        ("list", Arity::Exactly(0)),
        ("whoami", Arity::Exactly(0)),
        ("cat", Arity::Between(0, 1)),
        ("genpass", Arity::Between(0, 1)),
        ("dryrun", Arity::AtLeast(2)),
        ("log", Arity::Between(0, 1)),
        ("edge", Arity::Exactly(1)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[(&["load", "save"], "users are stored in the catalogue at once, and there is no ACL file")],
};

fn run(session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    let (policy, args) = (host.access(), sub.args);
    let (directory, text) = (policy.directory(), |word: &[u8]| String::from_utf8_lossy(word).into_owned());
    // The hash of an operator's weak password would give the admin API away.
    let hashes = |name: &str, user: &User| -> Vec<String> {
        let is_shown = !directory.has_rights(name) || policy.principal(session.user()).has_right(Right::Admin);
        user.passwords.iter().filter(|_| is_shown).cloned().collect()
    };
    match sub.lower().as_str() {
        "whoami" => Ok(Reply::bulk(session.user())),
        "users" => Ok(Reply::Array(directory.users().into_keys().map(Reply::bulk).collect())),
        "list" => {
            let lines = directory.users().into_iter().map(|(name, user)| line(name, user, &hashes(name, user)));
            Ok(Reply::Array(lines.collect()))
        }
        "getuser" => {
            let name = text(args[0]);
            Ok(directory.user(&name).map_or(Reply::Nil, |user| description(user, &hashes(&name, user))))
        }
        "setuser" => {
            let is_admin = session.check_user_admin(host)?;
            let rules = parse_rules(&args[1..]).and_then(|rules| check_command_rules(&rules).map(|()| rules));
            let rules = rules.map_err(|error| Error::caller(error.to_string()))?;
            host.change_users(session.user(), UserChange::SetUser { name: text(args[0]), rules }, is_admin)?;
            Ok(Reply::OK)
        }
        "deluser" => {
            let is_admin = session.check_user_admin(host)?;
            let names: Vec<String> = args.iter().map(|name| text(name)).collect();
            let existing = directory.users().into_keys().filter(|name| names.iter().any(|it| it == name)).count();
            host.change_users(session.user(), UserChange::DeleteUsers(names), is_admin)?;
            Ok(Reply::count(existing))
        }
        "cat" => category(args.first().copied()),
        "genpass" => password(host, args.first().map_or(Ok(256), |bits| int(bits))?),
        "dryrun" => dry_run(&policy, &text(args[0]), &args[1..]),
        "log" => log(session, host, args.first().copied()),
        "edge" => {
            policy.principal(session.user()).check_edge()?;
            Ok(Reply::bulk(policy.principal(&text(args[0])).to_text()))
        }
        _ => Ok(help(HELP)),
    }
}

fn log(session: &Session, host: &dyn Host, argument: Option<&[u8]>) -> Result<Reply, Error> {
    if session.principal(host).is_some_and(|user| !user.may_observe(&COMMAND, &[b"log"], None)) {
        let why = "that needs read access to all keys and channels";
        return Err(Error::NoPerm(format!("User {} has no permissions to use the log: {why}", session.user())));
    }
    let log = &super::monitor::monitoring(host)?.acl_log;
    if argument.is_some_and(|word| is(word, "reset")) {
        log.clear();
        return Ok(Reply::OK);
    }
    Ok(log.newest(usize::try_from(argument.map_or(Ok(10), int)?).unwrap_or(0), host.now_ms()))
}

fn flags(user: &User) -> impl Iterator<Item = &'static str> {
    [if user.on { "on" } else { "off" }].into_iter().chain(user.nopass.then_some("nopass"))
}

/// A line of `ACL LIST`.
fn line(name: &str, user: &User, hashes: &[String]) -> Reply {
    let mut words = vec![format!("user {name}")];
    words.extend(flags(user).map(str::to_owned));
    words.extend(hashes.iter().map(|hash| format!("#{hash}")));
    words.extend(user.roles.iter().map(|role| format!("role:{role}")));
    words.push(user.rules.to_string());
    Reply::bulk(words.join(" ").trim_end())
}

/// The reply to `ACL GETUSER`: the fields of Redis, and `roles`, `places` and `rights` where there are any.
fn description(user: &User, hashes: &[String]) -> Reply {
    let fields = |selector: &Selector| {
        let mut commands = selector.command_rules();
        if commands.first().is_none_or(|first| first != "+@all") {
            commands.insert(0, "-@all".to_owned());
        }
        let mut fields =
            vec![("commands", commands), ("keys", selector.key_rules()), ("channels", selector.channel_rules())];
        let rights: Vec<String> = selector.rights.iter().map(|right| right.name().to_owned()).collect();
        let further = [("places", selector.places.iter().cloned().collect()), ("rights", rights)];
        fields.extend(further.into_iter().filter(|(_, rules)| !rules.is_empty()));
        fields.into_iter().map(|(name, rules)| (Reply::bulk(name), Reply::bulk(rules.join(" ")))).collect::<Vec<_>>()
    };
    let mut all = vec![
        (Reply::bulk("flags"), Reply::Set(flags(user).map(Reply::bulk).collect())),
        (Reply::bulk("passwords"), Reply::Array(hashes.iter().map(Reply::bulk).collect())),
    ];
    all.extend(fields(&user.rules.root));
    let selectors = user.rules.selectors.iter().map(|selector| Reply::Map(fields(selector)));
    all.push((Reply::bulk("selectors"), Reply::Array(selectors.collect())));
    if !user.roles.is_empty() {
        all.push((Reply::bulk("roles"), Reply::Array(user.roles.iter().map(Reply::bulk).collect())));
    }
    Reply::Map(all)
}

fn category(name: Option<&[u8]>) -> Result<Reply, Error> {
    let mut known = categories::ALL.iter().map(|category| &category[1..]);
    let Some(name) = name else { return Ok(Reply::Array(known.map(Reply::bulk).collect())) };
    let category = known.find(|known| is(name, known));
    let category = category.ok_or_else(|| Error::caller(format!("Unknown category '{}'", shown(name))))?;
    let mut names = Vec::new();
    for command in COMMANDS {
        match subcommands_of(command) {
            Some(subs) => {
                let members = subs.names().filter(|sub| categories::contains(category, command, sub.as_bytes()));
                names.extend(members.map(|sub| Reply::bulk(format!("{}|{sub}", command.name))));
            }
            None => names.extend(categories::contains(category, command, b"").then(|| Reply::bulk(command.name))),
        }
    }
    Ok(Reply::Array(names))
}

fn password(host: &dyn Host, bits: i64) -> Result<Reply, Error> {
    if !(1..=4096).contains(&bits) {
        return Err(Error::caller(
            "ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
        ));
    }
    let mut bytes = [0; 512];
    host.fill_random(&mut bytes)?;
    Ok(Reply::bulk(&hex(&bytes)[..(bits as usize).div_ceil(4)]))
}

fn dry_run(policy: &AccessPolicy, user: &str, words: Args<'_>) -> Result<Reply, Error> {
    if policy.directory().user(user).is_none() {
        return Err(Error::caller(format!("User '{}' not found", shown(user.as_bytes()))));
    }
    let command = find(words[0]).ok_or_else(|| Error::caller(format!("Command '{}' not found", shown(words[0]))))?;
    if !command.arity.allows(words.len() - 1) {
        return Err(Error::Arity(command.name.into()));
    }
    let outcome = policy.principal(user).check(command, &words[1..], 0);
    Ok(outcome.map_or_else(|error| Reply::bulk(error.to_string()), |()| Reply::OK))
}

const HELP: &[&str] = &[
    "ACL <subcommand> [<arg> ...]. Subcommands are:",
    "SETUSER name [rule ...] -- creates or changes a user in all regions",
    "GETUSER name -- a user's rules",
    "DELUSER name [name ...] -- deletes users, and closes their connections",
    "USERS -- the names of all users",
    "LIST -- all users with their rules",
    "WHOAMI -- the user of this connection",
    "CAT [category] -- the categories, or the commands of one",
    "GENPASS [bits] -- a random password",
    "DRYRUN name command [arg ...] -- whether a user may run a command on this node",
    "LOG [count|RESET] -- the latest commands and sign-ins that this node has refused",
    "EDGE name -- the rules that apply to a user on this node, for an edge",
    "HELP -- this text",
];
