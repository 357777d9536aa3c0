//! `lightcone user` and `lightcone role`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::client::options::EndpointOptions;

/// `lightcone user`.
#[derive(Args, Debug)]
pub struct UserOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: UserAction,
}

/// Actions on users.
#[derive(Subcommand, Debug)]
pub enum UserAction {
    /// List the users.
    List,
    /// Create a user, or apply rules to it, in all regions.
    Set {
        /// The user.
        name: String,
        /// Rules of ACL SETUSER in one argument, such as 'on +@read ~orders:* within:eu role:support'.
        #[arg(allow_hyphen_values = true, default_value = "", hide_default_value = true)]
        rules: String,
        /// Add a random password, and print it once.
        #[arg(long)]
        generate_password: bool,
        /// Add the password on the first line of this file.
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
    },
    /// Delete a user, and close its connections.
    Delete {
        /// The user.
        name: String,
    },
}

/// `lightcone role`.
#[derive(Args, Debug)]
pub struct RoleOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: RoleAction,
}

/// Actions on roles.
#[derive(Subcommand, Debug)]
pub enum RoleAction {
    /// List the roles.
    List,
    /// Create a role, or replace its rules, in all regions.
    Set {
        /// The role.
        name: String,
        /// The rules in one argument, such as '+@read ~customers:* within:eu'.
        #[arg(allow_hyphen_values = true)]
        rules: String,
    },
    /// Delete a role that no user has.
    Delete {
        /// The role.
        name: String,
    },
}
