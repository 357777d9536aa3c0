//! CockroachDB's clauses for regions, localities and follower reads.

use std::time::Duration;

use lc_sql_types::{Interval, Result, SqlState, quote_ident, quote_literal};

use super::Parser;
use crate::ast::{
    AsOf, CopySource, DatabaseRegions, Locality, NamedOption, Pos, Query, RegionAction, Statement, Survival, ZoneConfig,
};
use crate::{error_at, parse_query, syntax_error, unsupported};

pub(super) const AS_OF: &str = "as of system time";

impl Parser<'_> {
    /// Adds a clause of `CREATE DATABASE`, if one about regions comes next.
    pub(super) fn database_region_clause(&mut self, clauses: &mut DatabaseRegions) -> Result<bool> {
        self.refuse("CREATE DATABASE ...", &["placement", "secondary region", "super region"])?;
        let pos = self.pos();
        let is_repeated = if self.eat_any(&["primary region =", "primary region"]) {
            clauses.primary.replace(self.region()?).is_some()
        } else if self.eat_any(&["regions =", "regions", "region =", "region"]) {
            !std::mem::replace(&mut clauses.regions, self.list(Self::region)?).is_empty()
        } else if self.eat("survive") {
            clauses.survival.replace(self.survival()?).is_some()
        } else {
            return Ok(false);
        };
        if is_repeated { Err(syntax_error("conflicting or redundant options", pos)) } else { Ok(true) }
    }

    /// An action of `ALTER DATABASE`, if one about regions comes next.
    pub(super) fn region_action(&mut self) -> Result<Option<RegionAction>> {
        let regions = |p: &mut Self| p.expect("values")?.list(Self::region);
        Ok(Some(if self.eat_any(&["set primary region", "primary region"]) {
            self.eat("=");
            RegionAction::SetPrimary(self.region()?)
        } else if self.eat("add region") {
            RegionAction::Add { if_not_exists: self.eat("if not exists"), region: self.region()? }
        } else if self.eat("drop region") {
            RegionAction::Drop { if_exists: self.eat("if exists"), region: self.region()? }
        } else if self.eat("survive") {
            RegionAction::Survive(self.survival()?)
        } else if self.eat("add super region") {
            RegionAction::AddSuper { name: self.region()?, regions: regions(self)? }
        } else if self.eat("alter super region") {
            RegionAction::AlterSuper { name: self.region()?, regions: regions(self)? }
        } else if self.eat("drop super region") {
            RegionAction::DropSuper(self.region()?)
        } else if self.eat("configure zone") {
            RegionAction::ConfigureZone(self.zone_config()?)
        } else {
            return Ok(None);
        }))
    }

    fn region(&mut self) -> Result<String> {
        let name = if self.sees_string() { self.string() } else { self.identifier() }?;
        if self.sees("-") {
            return Err(self.unexpected().with_hint("Put the name of the region in double quotes."));
        }
        Ok(name)
    }

    fn survival(&mut self) -> Result<Survival> {
        self.eat("=");
        self.one_of(&[("zone failure", Survival::Zone), ("region failure", Survival::Region)])
    }

    pub(super) fn zone_config(&mut self) -> Result<ZoneConfig> {
        if self.eat_any(&["discard", "using default"]) {
            return Ok(ZoneConfig::Discard);
        }
        let mut names = std::collections::BTreeSet::new();
        let variable = |p: &mut Self| {
            let (pos, name) = (p.pos(), p.dotted(Self::label)?.join("."));
            if !names.insert(name.clone()) {
                return Err(syntax_error("conflicting or redundant options", pos));
            }
            p.expect("=")?.refuse("", &["copy from parent"])?;
            Ok(NamedOption { name, value: Some(p.option_value()?), columns: Vec::new(), pos })
        };
        self.expect("using")?.list(variable).map(ZoneConfig::Using)
    }

    pub(super) fn locality(&mut self) -> Result<Locality> {
        if self.eat("global") {
            return Ok(Locality::Global);
        }
        if self.expect("regional")?.eat("by") && self.one_of(&[("row", true), ("table", false)])? {
            return self.after("as", Self::identifier).map(Locality::RegionalByRow);
        }
        Ok(Locality::RegionalByTable(self.after("in", |p| p.unless("primary region", Self::region))?.flatten()))
    }

    /// The time after `AS OF SYSTEM TIME`.
    pub(super) fn system_time(&mut self) -> Result<AsOf> {
        if self.eat("follower_read_timestamp") {
            self.expect("( )").map(|_| AsOf::FollowerRead)
        } else if self.eat("with_max_staleness") {
            self.parens(|p| p.staleness(1)).map(AsOf::MaxStaleness)
        } else {
            self.staleness(-1).map(AsOf::Ago)
        }
    }

    /// The length of a constant interval, which must have this sign.
    fn staleness(&mut self, sign: i128) -> Result<Duration> {
        if self.at_end() {
            return Err(self.unexpected());
        }
        let (pos, hint) = (self.pos(), "Use follower_read_timestamp(), with_max_staleness('10s') or '-10s'.");
        self.eat("interval");
        let interval = self.string().and_then(|text| text.parse::<Interval>());
        let interval = interval.map_err(|_| unsupported("this form of AS OF SYSTEM TIME", pos).with_hint(hint))?;
        self.eat(":: interval");
        match u64::try_from(interval.span() * sign) {
            Ok(micros @ 1..) => Ok(Duration::from_micros(micros)),
            _ => {
                let message = "the interval of AS OF SYSTEM TIME is out of range";
                Err(error_at(SqlState::INVALID_PARAMETER_VALUE, message, pos).with_hint(hint))
            }
        }
    }

    /// An optional `AS OF SYSTEM TIME` after `FROM`. It applies to the whole statement.
    pub(super) fn select_as_of(&mut self) -> Result<()> {
        let pos = self.pos();
        match self.after(AS_OF, Self::system_time)? {
            Some(time) if self.as_of.get_or_insert((time, pos)).0 != time => {
                Err(unsupported("more than one system time in a statement", pos))
            }
            _ => Ok(()),
        }
    }

    /// Gives the statement's `AS OF SYSTEM TIME` to its outermost query.
    pub(super) fn place_as_of(&mut self, mut statement: Statement) -> Result<Statement> {
        if let Some((time, pos)) = self.as_of.take() {
            outermost_query(&mut statement, pos)?.as_of = Some(time);
        }
        Ok(statement)
    }

    /// The forms of `SHOW` that stand for a query of a system view.
    pub(super) fn show_view(&mut self) -> Result<Option<Query>> {
        const REGIONS: &str = "current_database() AS database, region, \"primary\", zones";
        let mut filter = String::new();
        let (columns, view) = if self.peek(1).text == "." {
            return Ok(None);
        } else if self.sees("regions from database") {
            self.skip();
            filter.push_str("WHERE in_database ORDER BY 3 DESC, 2");
            (REGIONS, "regions")
        } else if self.eat_any(&["regions from cluster", "regions"]) {
            self.refuse("SHOW REGIONS", &["from all databases"])?;
            ("region, zones", "regions")
        } else if self.eat("super regions") {
            ("*", "super_regions")
        } else if self.eat("survival goal") {
            ("database, survival_goal", "database")
        } else if self.eat("tables") {
            if let Some(schema) = self.after("from", Self::identifier)? {
                let name = quote_literal(&quote_ident(&schema));
                filter = format!("WHERE quote_ident(schema_name) = {name}::regnamespace::text ");
            }
            filter.push_str("ORDER BY 1, 2");
            ("schema_name, table_name, type, owner, estimated_row_count, locality", "tables")
        } else {
            return Ok(None);
        };
        let is_named = self.eat("from database") && !self.at_end();
        let database = if is_named { format!("{}.", quote_ident(&self.identifier()?)) } else { String::new() };
        parse_query(&format!("SELECT {columns} FROM {database}pg_catalog.lightcone_{view} {filter}")).map(Some)
    }
}

fn outermost_query(statement: &mut Statement, pos: Pos) -> Result<&mut Query> {
    let refusal = || unsupported("AS OF SYSTEM TIME in a statement other than a query", pos);
    match statement {
        Statement::Query(query) => Ok(query),
        Statement::DeclareCursor(cursor) => Ok(&mut cursor.query),
        Statement::Explain { statement, .. } | Statement::Prepare { statement, .. } => outermost_query(statement, pos),
        Statement::Copy(copy) => match &mut copy.source {
            CopySource::Statement(statement) => outermost_query(statement, pos),
            CopySource::Table { .. } => Err(refusal()),
        },
        _ => Err(refusal()),
    }
}
