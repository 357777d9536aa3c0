//! `lightcone user` and `lightcone role`.

pub(crate) mod options;

use lc_api::users::{Role, SetRole, SetUser, User, Users};

use crate::Error;
use crate::client::endpoint::{Body, NodeEndpoint, first_line};
use crate::client::http::segment;
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;
use options::{RoleAction, RoleOptions, UserAction, UserOptions};

/// `lightcone user`.
pub async fn run(options: UserOptions) -> Result<(), Error> {
    let node = NodeEndpoint::open(&options.endpoint)?;
    let (body, text) = match options.action {
        UserAction::List => {
            let body = node.ask("GET", "/v1/users", None, &[]).await?;
            let text = user_table(&body.parse::<Users>()?.users);
            (body, text)
        }
        UserAction::Set { name, rules, generate_password, password_file } => {
            let mut rules = words(&rules);
            if let Some(file) = password_file {
                let password = first_line(&file)?;
                if password.is_empty() {
                    return Err(Error::Usage(format!("--password-file {}: the first line is empty", file.display())));
                }
                rules.push(format!(">{password}"));
            }
            let request = lc_api::to_json(&SetUser { rules, generate_password });
            let body = node.ask("PUT", &path("users", &name), Some(&request), &[]).await?;
            let text = body.in_cluster(changed_user(&body.parse()?));
            (body, text)
        }
        UserAction::Delete { name } => delete(&node, "user", &name).await?,
    };
    terminal::print(&if options.endpoint.json { format!("{}\n", body.text) } else { text })
}

/// `lightcone role`.
pub async fn run_role(options: RoleOptions) -> Result<(), Error> {
    let node = NodeEndpoint::open(&options.endpoint)?;
    let (body, text) = match options.action {
        RoleAction::List => {
            let body = node.ask("GET", "/v1/users", None, &[]).await?;
            let Users { users, roles } = body.parse()?;
            let mut table = TextTable::new(["role", "users", "rules"]);
            for Role { name, rules } in roles {
                let count = users.iter().filter(|user| user.roles.contains(&name)).count();
                table.row([printable(&name), count.to_string(), or_dash(&rules)]);
            }
            (body, table.text(terminal::bold()))
        }
        RoleAction::Set { name, rules } => {
            let request = lc_api::to_json(&SetRole { rules: words(&rules) });
            let body = node.ask("PUT", &path("roles", &name), Some(&request), &[]).await?;
            let text = body.in_cluster(format!("role {name} now has: {}\n", or_dash(&body.parse::<Role>()?.rules)));
            (body, text)
        }
        RoleAction::Delete { name } => delete(&node, "role", &name).await?,
    };
    terminal::print(&if options.endpoint.json { format!("{}\n", body.text) } else { text })
}

async fn delete(node: &NodeEndpoint, kind: &str, name: &str) -> Result<(Body, String), Error> {
    let body = node.ask("DELETE", &path(&format!("{kind}s"), name), None, &[]).await?;
    let text = body.in_cluster(format!("deleted {kind} {name}\n"));
    Ok((body, text))
}

fn user_table(users: &[User]) -> String {
    let mut table = TextTable::new(["user", "state", "passwords", "roles", "rules"]);
    for user in users {
        let state = if user.enabled { "on" } else { "off" };
        let passwords = if user.nopass { "nopass".to_owned() } else { user.passwords.to_string() };
        table.row([
            printable(&user.name),
            state.to_owned(),
            passwords,
            or_dash(&user.roles.join(",")),
            or_dash(&user.rules),
        ]);
    }
    table.text(terminal::bold())
}

fn changed_user(user: &User) -> String {
    let mut text = format!("set user {}\n{}", printable(&user.name), user_table(std::slice::from_ref(user)));
    if let Some(password) = &user.password {
        text += &format!("password, shown only now: {}\n", printable(password));
    }
    if !user.enabled {
        text += "the user cannot sign in until it has the rule `on`\n";
    } else if user.passwords == 0 && !user.nopass {
        text += "the user cannot sign in until it has a password; add --generate-password\n";
    }
    text
}

fn words(rules: &str) -> Vec<String> {
    rules.split_whitespace().map(str::to_owned).collect()
}

fn path(collection: &str, name: &str) -> String {
    format!("/v1/{collection}/{}", segment(name))
}

fn or_dash(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { printable(text) }
}
