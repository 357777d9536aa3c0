//! Determines what a restored node declares, or refuses the restore before anything is written.

use lc_catalogue::{Access, Setup};
use lc_policy::{Placement, Shard, Table, parent_of, sql_database};

use crate::{Error, Latest, TableList, databases};

/// Where a backup comes from. It has the tables whose placements allow both regions.
#[derive(Clone, Debug)]
pub struct Source {
    /// The region of the node that was backed up.
    pub region: String,
    /// The region in which an archive is stored; for other backups the same as `region`.
    pub location: String,
}

impl Source {
    /// Whether the backup has the table's records.
    pub fn has(&self, table: &Table) -> bool {
        table.is_held_in(&self.region) && table.is_held_in(&self.location)
    }
}

/// The definitions at the restored time, from a chain of backups or from an archive.
#[derive(Clone, Copy, Debug)]
pub struct Found<'a> {
    /// The tables.
    pub tables: &'a TableList,
    /// The users and audit settings.
    pub access: &'a Access,
    /// The databases, services, DNS records and reports.
    pub setup: &'a Setup,
}

/// What the operator has asked for, and on which node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wanted<'a> {
    /// The node's shard, unless it has all slots.
    pub shard: Option<&'a Shard>,
    /// Whether the other shards are restored with the same options.
    pub is_one_of_shards: bool,
    /// The region of the old cluster that the node's region replaces.
    pub in_place_of: &'a str,
    /// The jurisdictions that the node is in.
    pub jurisdictions: &'a [String],
    /// Writes from this time on are left out, Unix ms.
    pub time_ms: Option<u64>,
    /// The tables whose records are restored; all if this is empty.
    pub only: &'a [String],
    /// When the only SQL table that is restored was created, Unix ms.
    pub sql_table_created_ms: Option<u64>,
    /// The tables without which the node may start.
    pub may_leave_out: &'a [String],
    /// Whether later restrictions are lifted.
    pub rolls_back_restrictions: bool,
    /// Whether later changes of users are undone.
    pub rolls_back_users: bool,
    /// The same for services, DNS records and reports.
    pub rolls_back_services: bool,
}

/// What a restored node declares.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The tables of its shard.
    pub tables: TableList,
    /// Those that have their latest dials, because these restrict more.
    pub restricted: Vec<String>,
    /// The users and audit settings.
    pub access: Access,
    /// The databases, services, DNS records and reports.
    pub setup: Setup,
}

/// [`declare`], and then every check that concerns the node and the tables that the operator has named.
pub fn plan(source: &Source, found: Found<'_>, wanted: &Wanted<'_>, latest: &Latest) -> Result<Plan, Error> {
    let plan = declare(found, wanted, latest)?;
    check_names(found.tables, "--table", wanted.only, wanted)?;
    check_names(&plan.tables, "--may-leave-out", wanted.may_leave_out, wanted)?;
    check_jurisdictions(&plan.tables, wanted)?;
    refuse_lacking(&lacking(source, found.tables, &plan.tables, wanted), source, wanted.in_place_of)?;
    Ok(plan)
}

/// The definitions of one shard. Restrictions, users and services are the latest ones, unless they are rolled back.
pub fn declare(found: Found<'_>, wanted: &Wanted<'_>, latest: &Latest) -> Result<Plan, Error> {
    let is_own = |database: &str| wanted.shard.is_none_or(|shard| databases::is_in_shard(shard, database));
    let (mut tables, mut setup, mut restricted) =
        (found.tables.with_databases(is_own), found.setup.clone(), Vec::new());
    setup.databases.retain(|name, _| is_own(name));
    if !wanted.rolls_back_restrictions {
        let later = latest.tables.with_databases(|name| setup.databases.contains_key(name));
        (tables, restricted) = tables.keep_restrictions(&later);
        databases::check_restrictions(&setup, &tables, latest, wanted)?;
    }
    if !wanted.rolls_back_services {
        setup = databases::latest_setup(&setup, &latest.setup);
    }
    let access = if wanted.rolls_back_users { found.access } else { &latest.access };
    Ok(Plan { tables, restricted, access: access.clone(), setup })
}

/// Whether [`Wanted::only`] includes a table. A SQL database is consistent only with all its partitions.
pub fn is_wanted(only: &[String], table: &str) -> bool {
    let database = sql_database(table);
    only.is_empty() || only.iter().any(|name| name == table || database.is_some() && sql_database(name) == database)
}

fn check_names(tables: &TableList, option: &str, named: &[String], wanted: &Wanted<'_>) -> Result<(), Error> {
    // Only one of the shards has each SQL database.
    let mut named = named.iter().filter(|name| !wanted.is_one_of_shards || sql_database(name).is_none());
    let Some(unknown) = named.find(|name| tables.named(name).is_none()) else { return Ok(()) };
    let known = Vec::from_iter(tables.iter().map(|table| table.name.as_str())).join(", ");
    Err(Error::Refused(format!("{option} {unknown}: the backup has no such table; it has {known}")))
}

/// Refuses a node that would replace a table's region without being in that table's jurisdiction.
fn check_jurisdictions(tables: &TableList, wanted: &Wanted<'_>) -> Result<(), Error> {
    let is_named = |placement: &Placement| *placement != Placement::Everywhere && placement.holds(wanted.in_place_of);
    for table in tables.iter().filter(|table| is_named(&table.policy.placement)) {
        let parent = parent_of(&table.name).and_then(|parent| tables.named(parent));
        let mut constraints = [table].into_iter().chain(parent).filter_map(|it| it.policy.residency.within.as_ref());
        if let Some(within) = constraints.find(|within| !wanted.jurisdictions.contains(within)) {
            return Err(Error::Refused(format!(
                "nothing was restored: table {} has within={within}, and this node's `jurisdictions` setting does \
                 not include {within}\nrestore the backup on a node in that jurisdiction",
                table.name
            )));
        }
    }
    Ok(())
}

/// A table that the node would begin without, although its region is to have the records or the backup has them.
struct Lacking {
    table: String,
    placement: String,
    /// The backup has the table's records, but the region must not have them; otherwise the other way round.
    is_in_backup: bool,
}

fn lacking(source: &Source, old: &TableList, declared: &TableList, wanted: &Wanted<'_>) -> Vec<Lacking> {
    let (old, declared) = (old.in_force(), declared.in_force());
    let lacking = declared.iter().filter(|table| !wanted.may_leave_out.contains(&table.name)).filter_map(|table| {
        let before = old.named_or_enclosing(&table.name);
        let is_in_backup = source.has(before);
        // A table that was taken from this region since is missed only if its new regions have no backup of it.
        let has_moved =
            matches!(&table.policy.placement, Placement::Regions(new) if !new.iter().any(|it| before.is_held_in(it)));
        let is_missed = match table.is_held_in(wanted.in_place_of) {
            true => !is_in_backup,
            false => is_in_backup && (has_moved || !before.is_held_in(wanted.in_place_of)),
        };
        let placement = if is_in_backup { &table.policy.placement } else { &before.policy.placement };
        let lacking = Lacking { table: table.name.clone(), placement: placement.to_string(), is_in_backup };
        (is_missed && is_wanted(wanted.only, &before.name)).then_some(lacking)
    });
    lacking.collect()
}

/// Refuses to leave out tables that the operator did not name. A missing table would go unnoticed: it has no keys and causes no error.
fn refuse_lacking(lacking: &[Lacking], source: &Source, region: &str) -> Result<(), Error> {
    if lacking.is_empty() {
        return Ok(());
    }
    let backup = match source.region == source.location {
        true => format!("a backup of {}", source.region),
        false => format!("an archive of {} that is stored in {}", source.region, source.location),
    };
    let why = |lost: &Lacking| match lost.is_in_backup {
        true => {
            format!(
                "table {}: its placement allows only {}, and this node is restored as {region}",
                lost.table, lost.placement
            )
        }
        false => format!("table {}: it is placed in {}, so {backup} does not contain it", lost.table, lost.placement),
    };
    let (lines, names): (Vec<String>, Vec<&str>) = lacking.iter().map(|lost| (why(lost), lost.table.as_str())).unzip();
    let next = match lacking.iter().any(|lost| lost.is_in_backup) {
        true => {
            "if this region replaces another region, pass --in-place-of REGION; if a table has moved since, restore \
             this backup in its new region too (from an archive with --source-region)"
        }
        false => "restore from a backup of a region that stores the table",
    };
    Err(Error::Refused(format!(
        "nothing was restored, because all keys of these tables would be missing here\n  {}\n\
         {next}\nto restore without them, pass --may-leave-out {}",
        lines.join("\n  "),
        names.join(" --may-leave-out ")
    )))
}
