//! The clauses that place data in regions, in CockroachDB's syntax.

use std::time::Duration;

use super::NamedOption;

/// The clauses of `CREATE DATABASE`. `regions` may repeat `primary`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DatabaseRegions {
    pub primary: Option<String>,
    pub regions: Vec<String>,
    pub survival: Option<Survival>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survival {
    Zone,
    Region,
}

/// An action of `ALTER DATABASE`.
#[derive(Clone, Debug, PartialEq)]
pub enum RegionAction {
    SetPrimary(String),
    Add { region: String, if_not_exists: bool },
    Drop { region: String, if_exists: bool },
    Survive(Survival),
    AddSuper { name: String, regions: Vec<String> },
    AlterSuper { name: String, regions: Vec<String> },
    DropSuper(String),
    ConfigureZone(ZoneConfig),
}

/// `CONFIGURE ZONE`.
#[derive(Clone, Debug, PartialEq)]
pub enum ZoneConfig {
    /// Each variable has a value, and occurs once.
    Using(Vec<NamedOption>),
    /// Also `USING DEFAULT`.
    Discard,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Locality {
    Global,
    /// `None` is the primary region.
    RegionalByTable(Option<String>),
    /// The column after `AS`.
    RegionalByRow(Option<String>),
}

/// `AS OF SYSTEM TIME`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AsOf {
    /// `follower_read_timestamp()`.
    FollowerRead,
    /// `with_max_staleness('10s')`.
    MaxStaleness(Duration),
    /// `'-10s'`.
    Ago(Duration),
}
