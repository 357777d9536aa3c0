//! `CREATE`, `ALTER` and `DROP DATABASE`. They change the cluster's catalogue, outside any transaction.

use lc_sql_syntax::ast::{self, DatabaseRegions, NamedOption, RegionAction, Set};
use lc_sql_txn::Format;
use lc_sql_types::{Error, Result, SqlState, bail, error};

use super::Session;
use crate::ddl::check_first_regions;
use crate::schema::{RegionChange, Survival};
use crate::state::{DatabaseChange, DatabaseInfo, DatabaseLocale, locale, settings};

fn goal(given: ast::Survival) -> Survival {
    match given {
        ast::Survival::Zone => Survival::Zone,
        ast::Survival::Region => Survival::Region,
    }
}

impl Session {
    pub(super) fn create_database(
        &mut self,
        name: &str,
        options: &[NamedOption],
        regions: &DatabaseRegions,
    ) -> Result<&'static str> {
        let tag = self.admit_change("CREATE DATABASE")?;
        for option in options {
            let value = option.value.as_deref().unwrap_or("default");
            let is_default = match (option.name.as_str(), value.to_ascii_lowercase().as_str()) {
                ("encoding", "utf8" | "utf-8" | "unicode")
                | ("template", _)
                | ("strategy", "wal_log" | "file_copy") => true,
                (name, _) if locale::OPTIONS.contains(&name) => true,
                ("tablespace", "pg_default") | ("connection_limit", "-1") => true,
                ("owner", _) => true,
                _ => false,
            };
            if !is_default {
                return Err(Error::unsupported(format_args!("{tag} with {} {value}", option.name)).at(option.pos.0));
            }
        }
        let change = self.first_regions(regions)?;
        let owner = options.iter().find(|option| option.name == "owner").and_then(|option| option.value.clone());
        // Another shard does not know the session's role.
        let owner = owner.or(self.state.settings.role.clone()).filter(|owner| *owner != self.state.user);
        let template =
            options.iter().find(|option| option.name == "template").and_then(|option| option.value.as_deref());
        let creation =
            match (locale::settings_for(options)?, template.filter(|it| !["template0", "template1"].contains(it))) {
                (_, Some(_)) if change.is_some() => {
                    return Err(Error::unsupported("CREATE DATABASE with both a template and regions"));
                }
                (locale, Some(template)) => {
                    return self.copy_template(name, self.find_database(template)?, owner, &locale).map(|()| tag);
                }
                (settings, None) if settings.is_empty() && owner.is_none() => DatabaseChange::Create,
                (settings, None) => {
                    self.txn.require_format(Format::Level15, "a database with a locale or another owner")?;
                    DatabaseChange::CreateWith { owner, settings }
                }
            };
        self.state.host.change_database(name, creation)?;
        let Some(change) = change else { return Ok(tag) };
        let hint = "The database was created. Drop it, or run ALTER DATABASE ... SET PRIMARY REGION.";
        self.state
            .host
            .change_database(name, DatabaseChange::Regions(change))
            .map_err(|error| error.with_hint(hint))?;
        Ok(tag)
    }

    fn first_regions(&self, given: &DatabaseRegions) -> Result<Option<RegionChange>> {
        let (regions, survival) = (given.regions.clone(), given.survival.map(goal));
        let region = match &given.primary {
            Some(region) => region.clone(),
            None if *given == DatabaseRegions::default() => return Ok(None),
            None => bail!(INVALID_PARAMETER_VALUE, "REGIONS and SURVIVE need a PRIMARY REGION"),
        };
        self.state.require_admin("CREATE DATABASE with regions")?;
        let cluster = self.state.host.cluster().map(|cluster| cluster.regions()).unwrap_or_default();
        check_first_regions(&cluster, &region, &regions, survival)?;
        Ok(Some(RegionChange::SetPrimary { region, regions, survival }))
    }

    pub(super) fn alter_regions(&mut self, name: &str, action: &RegionAction) -> Result<&'static str> {
        let tag = self.admit_change("ALTER DATABASE")?;
        let change = match action.clone() {
            RegionAction::SetPrimary(region) => RegionChange::SetPrimary { region, regions: vec![], survival: None },
            RegionAction::Add { region, if_not_exists: _ } => RegionChange::Add(region),
            RegionAction::Drop { region, if_exists } => RegionChange::Drop { region, if_exists },
            RegionAction::Survive(survival) => RegionChange::Survive(goal(survival)),
            RegionAction::AddSuper { name, regions } => RegionChange::AddSuper { name, regions },
            RegionAction::AlterSuper { name, regions } => RegionChange::AlterSuper { name, regions },
            RegionAction::DropSuper(name) => RegionChange::DropSuper(name),
            RegionAction::ConfigureZone(_) => {
                let hint = "Every region stores a database's schema. Configure its tables, or add a super region.";
                return Err(Error::unsupported("a zone configuration for a whole database").with_hint(hint));
            }
        };
        match name == self.state.database.name {
            true => self.change_regions(&change)?,
            false => {
                self.state.host.change_database(name, DatabaseChange::Regions(change))?;
                self.state.host.take_notices().into_iter().for_each(|notice| self.state.notice(notice));
            }
        }
        Ok(tag)
    }

    pub(super) fn drop_database(&mut self, name: &str, if_exists: bool, ends_sessions: bool) -> Result<&'static str> {
        let tag = self.admit_change("DROP DATABASE")?;
        // A cluster's last database can be dropped only from itself.
        if name == self.state.database.name && !(name == "postgres" && ends_sessions) {
            bail!(OBJECT_IN_USE, "cannot drop the currently open database");
        }
        match self.find_database(name) {
            Err(error) if if_exists && error.state == SqlState::INVALID_CATALOG_NAME => {
                self.state.notice(error!(SUCCESSFUL_COMPLETION, "{}, skipping", error.message))
            }
            found => self.state.host.change_database(&found?.name, DatabaseChange::Drop { ends_sessions })?,
        }
        Ok(tag)
    }

    pub(super) fn alter_database(&mut self, name: &str, set: Option<&Set>) -> Result<&'static str> {
        let (tag, mut values) = (self.admit_change("ALTER DATABASE")?, self.find_database(name)?.settings);
        match set {
            Some(set) => {
                self.state.check_stored_setting(&set.name)?;
                let value = settings::value_of(set)?;
                settings::require_format(&self.txn, &set.name, value.as_deref())?;
                settings::assign(&mut values, &set.name, value.as_deref())?;
            }
            None => values = DatabaseLocale::take(&mut values),
        }
        self.state.host.change_database(name, DatabaseChange::Settings(values)).map(|()| tag)
    }

    pub(super) fn give_database(&mut self, name: &str, owner: &str) -> Result<&'static str> {
        let tag = self.admit_change("ALTER DATABASE")?;
        if self.find_database(name)?.owner != owner {
            self.txn.require_format(Format::Level15, "ALTER DATABASE ... OWNER TO")?;
            self.state.host.change_database(name, DatabaseChange::Owner(owner.to_owned()))?;
        }
        Ok(tag)
    }

    pub(super) fn admit_change(&self, command: &'static str) -> Result<&'static str> {
        // The host checks the rights of the role that it was last told of.
        self.state.access();
        self.state.check_read_write(command)?;
        self.refuse_block(command).map(|()| command)
    }

    fn find_database(&self, name: &str) -> Result<DatabaseInfo> {
        let found = self.state.host.database(name)?;
        found.ok_or_else(|| error!(INVALID_CATALOG_NAME, "database \"{name}\" does not exist"))
    }
}
