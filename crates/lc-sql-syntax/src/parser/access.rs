//! `GRANT` and `REVOKE`; `CREATE`, `ALTER` and `DROP` for users and roles.

use lc_sql_types::Result;

use super::Parser;
use crate::ast::{Access, Grant, GrantTarget, Grantee, NamedOption, ObjectKind, Privilege, RoleName, Set};
use crate::syntax_error;

/// Each also has a form that begins with `no`.
const ROLE_FLAGS: [&str; 7] = ["bypassrls", "createdb", "createrole", "inherit", "login", "replication", "superuser"];

const PRIVILEGES: [(&str, Privilege); 13] = [
    ("execute", Privilege::Execute),
    ("select", Privilege::Select),
    ("insert", Privilege::Insert),
    ("update", Privilege::Update),
    ("delete", Privilege::Delete),
    ("truncate", Privilege::Truncate),
    ("references", Privilege::References),
    ("trigger", Privilege::Trigger),
    ("usage", Privilege::Usage),
    ("create", Privilege::Create),
    ("connect", Privilege::Connect),
    ("temporary", Privilege::Temporary),
    ("temp", Privilege::Temporary),
];

const UNSUPPORTED_TARGETS: &[&str] = &["foreign", "language", "large object", "parameter", "tablespace"];

impl Parser<'_> {
    pub(super) fn role_statement(&mut self) -> Result<Access> {
        let verb = self.advance();
        self.refuse("", &["user mapping for", "user mapping if"])?;
        let is_user = self.advance() == "user";
        Ok(match verb {
            "create" => {
                let (if_not_exists, name) = (self.eat("if not exists"), self.identifier()?);
                Access::CreateRole { name, is_user, if_not_exists, options: self.role_options()? }
            }
            "alter" => {
                self.refuse("ALTER ROLE", &["all"])?;
                let name = self.role()?;
                self.refuse("ALTER ROLE ...", &["rename"])?;
                let database = self.after("in database", Self::identifier)?;
                if self.eat("set") {
                    Access::AlterRoleSet { name, database, set: Some(self.setting(false)?) }
                } else if database.is_some() || self.sees("reset") {
                    let setting = self.expect("reset")?.unless("all", Self::setting_name)?;
                    let set = setting.map(|name| Set { name, values: vec![], local: false });
                    Access::AlterRoleSet { name, database, set }
                } else {
                    Access::AlterRole { name, options: self.role_options()? }
                }
            }
            _ => Access::DropRole { if_exists: self.eat("if exists"), names: self.list(Self::identifier)? },
        })
    }

    fn role_options(&mut self) -> Result<Vec<NamedOption>> {
        fn stem(name: &str) -> &str {
            name.strip_prefix("no").unwrap_or(name)
        }
        let mut options = Vec::<NamedOption>::new();
        self.eat("with");
        while !self.at_end() {
            self.refuse("the role option", &["admin", "in group", "in role", "role", "sysid", "unencrypted", "user"])?;
            let pos = self.pos();
            let (name, value) = match self.text() {
                "connection" => ("connection_limit", Some(self.expect("connection limit")?.signed()?.to_string())),
                "valid" => ("valid_until", Some(self.expect("valid until")?.string()?)),
                word if ROLE_FLAGS.contains(&stem(word)) => (self.advance(), None),
                _ => {
                    self.eat("encrypted");
                    ("password", self.expect("password")?.unless("null", Self::string)?)
                }
            };
            if options.iter().any(|earlier| stem(&earlier.name) == stem(name)) {
                return Err(syntax_error("conflicting or redundant options", pos));
            }
            options.push(NamedOption { name: name.to_owned(), value, columns: Vec::new(), pos });
        }
        Ok(options)
    }

    pub(super) fn grant_or_revoke(&mut self) -> Result<Access> {
        let is_grant = self.advance() == "grant";
        self.refuse("REVOKE", &["admin option for", "grant option for"])?;
        let commas = (0..).take_while(|item| self.peek(2 * item + 1).text == ",").count();
        if matches!(self.peek(2 * commas + 1).text, "to" | "from") {
            let (roles, members) = (self.list(Self::identifier)?, self.grantees(is_grant)?);
            return Ok(if is_grant {
                Access::GrantRoles { roles, members }
            } else {
                Access::RevokeRoles { roles, members }
            });
        }
        let written = self.list(|p| {
            let privilege = (!p.eat_any(&["all privileges", "all"])).then(|| p.privilege()).transpose()?;
            Ok((privilege, p.optional_tuple(Self::identifier)?))
        })?;
        let (whole, of_columns): (Vec<_>, _) = written.into_iter().partition(|(_, columns)| columns.is_empty());
        let privileges = whole.into_iter().filter_map(|(privilege, _)| privilege).collect();
        let target = self.expect("on")?.grant_target()?;
        let grant = Grant { privileges, of_columns, target, grantees: self.grantees(is_grant)? };
        Ok(if is_grant { Access::Grant(grant) } else { Access::Revoke(grant) })
    }

    pub(super) fn default_privileges(&mut self) -> Result<Access> {
        let (mut roles, mut schemas) = (Vec::new(), Vec::new());
        self.expect("alter default privileges")?;
        loop {
            if self.eat_any(&["for role", "for user"]) {
                roles.extend(self.list(Self::grantee)?);
            } else if self.eat("in schema") {
                schemas.extend(self.list(Self::identifier)?);
            } else {
                break;
            }
        }
        let is_grant = self.one_of(&[("grant", true), ("revoke", false)])?;
        self.refuse("REVOKE", &["grant option for"])?;
        let privileges = if self.eat_any(&["all privileges", "all"]) { vec![] } else { self.list(Self::privilege)? };
        let target = self.expect("on")?.one_of::<fn(Vec<String>) -> GrantTarget>(&[
            ("tables", GrantTarget::TablesIn),
            ("sequences", GrantTarget::SequencesIn),
            ("schemas", GrantTarget::Schemas),
            ("functions", |names| GrantTarget::RoutinesIn(ObjectKind::Routine, names)),
            ("routines", |names| GrantTarget::RoutinesIn(ObjectKind::Routine, names)),
            ("types", |_| GrantTarget::Types(Vec::new())),
        ])?;
        let grant = Grant {
            privileges,
            of_columns: Vec::new(),
            target: target(Vec::new()),
            grantees: self.grantees(is_grant)?,
        };
        Ok(Access::DefaultPrivileges { roles, schemas, grant, is_grant })
    }

    fn grantees(&mut self, is_grant: bool) -> Result<Vec<Grantee>> {
        let grantees = self.expect(if is_grant { "to" } else { "from" })?.list(Self::grantee)?;
        self.refuse("", &["with admin option", "with grant option", "granted by"])?;
        if !is_grant {
            // Without grant options, no privilege depends on another.
            self.cascade();
        }
        Ok(grantees)
    }

    fn privilege(&mut self) -> Result<Privilege> {
        self.refuse("the privilege", &["alter system", "set"])?;
        self.one_of(&PRIVILEGES)
    }

    fn grant_target(&mut self) -> Result<GrantTarget> {
        // The words for the kinds of objects can also name a table.
        if !matches!(self.peek(1).text, "to" | "from" | "," | ".") {
            self.refuse("a privilege ON", UNSUPPORTED_TARGETS)?;
            if let Some(target) = self.choose::<fn(Vec<String>) -> GrantTarget>(&[
                ("all tables in schema", GrantTarget::TablesIn),
                ("all sequences in schema", GrantTarget::SequencesIn),
                ("schema", GrantTarget::Schemas),
                ("database", GrantTarget::Databases),
                ("all functions in schema", |names| GrantTarget::RoutinesIn(ObjectKind::Function, names)),
                ("all procedures in schema", |names| GrantTarget::RoutinesIn(ObjectKind::Procedure, names)),
                ("all routines in schema", |names| GrantTarget::RoutinesIn(ObjectKind::Routine, names)),
            ]) {
                return self.list(Self::identifier).map(target);
            }
            if matches!(self.text(), "function" | "procedure" | "routine") {
                return Ok(GrantTarget::Routines(self.object_kind("")?, self.list(Self::routine_name)?));
            } else if self.eat_any(&["type", "domain"]) {
                return self.list(Self::name).map(GrantTarget::Types);
            }
            if !self.eat("table") && self.eat("sequence") {
                return self.list(Self::name).map(GrantTarget::Sequences);
            }
        }
        self.list(Self::name).map(GrantTarget::Tables)
    }

    pub(super) fn grantee(&mut self) -> Result<Grantee> {
        self.eat("group");
        Ok(match self.role()? {
            RoleName::Named(name) if name == "public" => Grantee::Public,
            name => Grantee::Role(name),
        })
    }
}
