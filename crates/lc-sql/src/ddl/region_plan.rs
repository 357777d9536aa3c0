//! Works out what a statement does to a database's regions, and brings the partitions in line with that.

use std::sync::Arc;

use lc_sql_txn::{LockMode, Partition, Partitions};
use lc_sql_types::{Error, Result, bail, error};

use super::{locality, lookup, region_schema, skip_missing};
use crate::context::Context;
use crate::schema::{
    Cluster, Header, PartitionPlan, PlanPart, REGIONS, Region, RegionChange, RegionInfo, Regions, SuperRegion,
    Survival, ZoneConfig,
};

/// With this many regions or zones, a majority remains when one fails.
const DOMAINS_TO_SURVIVE: usize = 3;

/// The regions after a statement. The transaction has locked the present ones.
pub(crate) struct RegionPlan {
    old: Option<Arc<Regions>>,
    new: Regions,
    cluster: Vec<RegionInfo>,
    steps: Vec<(Partition, PlanPart)>,
}

fn cluster<'a>(cx: &'a Context) -> Result<&'a dyn Cluster> {
    cx.session.host.cluster().ok_or_else(|| Error::unsupported("a multi-region database on this server"))
}

/// The checks of a first `PRIMARY REGION`. `CREATE DATABASE` makes them before the database exists.
pub(crate) fn check_first_regions(
    cluster: &[RegionInfo],
    primary: &str,
    regions: &[String],
    goal: Option<Survival>,
) -> Result<()> {
    for region in regions.iter().map(String::as_str).chain([primary]) {
        require_in_cluster(cluster, region)?;
        require_goal(goal, region, survives(cluster, region, None, goal))?;
    }
    Ok(())
}

fn require_in_cluster(cluster: &[RegionInfo], region: &str) -> Result<()> {
    let names: Vec<_> = cluster.iter().map(|it| it.name.as_str()).collect();
    if names.contains(&region) {
        return Ok(());
    }
    let error = error!(UNDEFINED_OBJECT, "region \"{region}\" does not exist");
    Err(error.with_hint(format!("The cluster's regions are {}.", names.join(", "))))
}

/// The goal if a partition can have exactly that, otherwise the best that it can have.
fn survives(
    cluster: &[RegionInfo],
    home: &str,
    regions: Option<&[String]>,
    goal: Option<Survival>,
) -> Option<Survival> {
    let has_regions = regions.map_or(cluster.len(), <[_]>::len) >= DOMAINS_TO_SURVIVE;
    let has_zones = cluster.iter().any(|it| it.name == home && it.zones.len() >= DOMAINS_TO_SURVIVE);
    // In two regions, a failover to the other one could lose commits. Only a requested goal accepts that.
    let is_alone = regions.map_or(cluster.len(), <[_]>::len) == 1;
    match has_zones && (goal == Some(Survival::Zone) || is_alone) {
        true => Some(Survival::Zone),
        false => has_regions.then_some(Survival::Region),
    }
}

fn require_goal(goal: Option<Survival>, home: &str, survives: Option<Survival>) -> Result<()> {
    let (kind, needed) = match (goal, survives) {
        (Some(Survival::Region), None | Some(Survival::Zone)) => ("REGION", "regions"),
        (Some(Survival::Zone), None) => ("ZONE", "zones or regions"),
        _ => return Ok(()),
    };
    bail!(
        INVALID_PARAMETER_VALUE,
        "SURVIVE {kind} FAILURE needs the rows of region \"{home}\" to be stored in {DOMAINS_TO_SURVIVE} {needed}"
    )
}

impl RegionPlan {
    /// Checks a change, and creates the partitions that it needs.
    pub fn new(cx: &mut Context, change: &RegionChange) -> Result<Self> {
        // The change is judged by the definitions, which the catalogue is to follow.
        cx.schema = cx.session.schemas.follow(None);
        let mut plan = Self::unchanged(cx)?;
        if !matches!(change, RegionChange::SetPrimary { .. }) {
            locality::regions(cx)?;
        }
        match change {
            RegionChange::SetPrimary { region, regions, survival } if plan.old.is_none() => {
                plan.begin(cx, region, regions, *survival)?
            }
            RegionChange::SetPrimary { region, .. } => plan.set_primary(region)?,
            RegionChange::Add(region) => plan.add(cx, region)?,
            RegionChange::Drop { region, if_exists } => match locality::partition_of(&plan.new, region) {
                Ok(partition) => plan.remove(cx, region, partition)?,
                Err(error) => skip_missing(cx, *if_exists, error)?,
            },
            RegionChange::Survive(goal) => plan.set_goal(cx, *goal)?,
            RegionChange::AddSuper { name, regions } => plan.add_super(cx, name, regions)?,
            RegionChange::AlterSuper { name, regions } => {
                let before = plan.remove_super(name)?;
                plan.add_super(cx, name, regions)?;
                if let Some(region) = before.iter().find(|it| !regions.contains(it)) {
                    let what = format!("cannot take region \"{region}\" out of super region \"{name}\"");
                    let error = error!(DEPENDENT_OBJECTS_STILL_EXIST, "{what}: its data would be copied everywhere");
                    return Err(
                        error.with_hint("Move its rows, then use DROP REGION, and ADD REGION to keep using it.")
                    );
                }
            }
            RegionChange::DropSuper(name) => {
                let regions = plan.remove_super(name)?.join(", ");
                cx.session.notice(error!(SUCCESSFUL_COMPLETION, "the rows of {regions} are copied to every region"));
            }
        }
        Ok(plan)
    }

    /// The plan that gives a zone configuration a partition.
    pub(super) fn with_zone(cx: &mut Context, zone: &ZoneConfig) -> Result<Self> {
        let mut plan = Self::unchanged(cx)?;
        zone.regions.iter().flatten().chain([&zone.home]).try_for_each(|region| plan.require_region(region))?;
        let wanted = plan.plan_at(&zone.home, zone.regions.as_deref());
        plan.check_restricted(cx, &wanted)?;
        if plan.new.zones.iter().all(|(known, _)| known != zone) {
            let partition = plan.add_partition(cx, plan.unused(), &wanted)?;
            plan.new.zones.push((zone.clone(), partition));
        }
        Ok(plan)
    }

    fn unchanged(cx: &mut Context) -> Result<Self> {
        lookup::with_locks(cx, LockMode::AccessExclusive, |_| Ok(((), vec![REGIONS])))?;
        let old = cx.schema.regions().cloned();
        let mut new = old.as_deref().cloned().unwrap_or_else(|| Regions {
            header: Header {
                oid: REGIONS,
                namespace: 0,
                name: String::new(),
                owner: String::new(),
                comment: None,
                grant_id: 0,
                owner_key: 0,
                created_ms: 0,
            },
            enum_type: 0,
            primary: String::new(),
            survival: None,
            regions: Vec::new(),
            super_regions: Vec::new(),
            zones: Vec::new(),
            losses: Vec::new(),
            unchecked: Vec::new(),
            enforced: Default::default(),
        });
        new.enforced.clear();
        new.zones.retain(|(_, partition)| cx.schema.tables_in(*partition).next().is_some());
        Ok(Self { old, new, cluster: cluster(cx)?.regions(), steps: Vec::new() })
    }

    fn begin(&mut self, cx: &mut Context, primary: &str, regions: &[String], goal: Option<Survival>) -> Result<()> {
        let is_included = |name: &String| regions.is_empty() || regions.contains(name) || name == primary;
        let names: Vec<_> = self.cluster.iter().map(|it| it.name.clone()).filter(is_included).collect();
        check_first_regions(&self.cluster, primary, if regions.is_empty() { &names } else { regions }, goal)?;
        region_schema::claim_type_name(cx)?;
        (self.new.primary, self.new.survival) = (primary.to_owned(), goal);
        self.add_partition(cx, Partition::GLOBAL.into(), &self.plan_of(Partition::GLOBAL))?;
        self.steps.push((Partition::MAIN, PlanPart::Survival));
        names.iter().try_for_each(|name| self.add(cx, name))
    }

    fn set_primary(&mut self, region: &str) -> Result<()> {
        self.require_region(region)?;
        region.clone_into(&mut self.new.primary);
        self.steps.push((Partition::GLOBAL, PlanPart::Home));
        require_goal(self.new.survival, region, self.plan_of(Partition::MAIN).survives)
    }

    fn add(&mut self, cx: &mut Context, region: &str) -> Result<()> {
        let Err(at) = self.new.regions.binary_search_by(|it| it.name.as_str().cmp(region)) else {
            cx.session.notice(error!(DUPLICATE_OBJECT, "region \"{region}\" is already in the database, skipping"));
            return Ok(());
        };
        require_in_cluster(&self.cluster, region)?;
        let wanted = self.plan_at(region, None);
        require_goal(self.new.survival, region, wanted.survives)?;
        let partition = self.add_partition(cx, self.unused(), &wanted)?;
        self.new.regions.insert(at, Region { name: region.to_owned(), partition });
        Ok(())
    }

    fn remove(&mut self, cx: &mut Context, region: &str, partition: Partition) -> Result<()> {
        if region == self.new.primary {
            let error = error!(DEPENDENT_OBJECTS_STILL_EXIST, "cannot drop the primary region \"{region}\"");
            return Err(error.with_hint("Choose another one with ALTER DATABASE ... SET PRIMARY REGION."));
        } else if let Some(name) = self.new.super_region_of(partition).map(|it| it.name.clone()) {
            let mut others = self.remove_super(&name)?;
            others.retain(|it| it != region);
            // The partition may still store deleted rows, so it keeps its placement.
            self.steps.clear();
            if !others.is_empty() {
                self.add_super(cx, &name, &others)?;
            }
        }
        self.new.regions.retain(|it| it.partition != partition);
        Ok(())
    }

    fn set_goal(&mut self, cx: &mut Context, goal: Survival) -> Result<()> {
        self.new.survival = Some(goal);
        for partition in self.new.partitions().iter() {
            let PartitionPlan { home, survives, .. } = self.plan_of(partition);
            require_goal(Some(goal), &home, survives)?;
            if survives != Some(goal) && self.new.regional_partitions().contains(partition) {
                let why = format!("region \"{home}\" has fewer than {DOMAINS_TO_SURVIVE} zones");
                cx.session.notice(error!(SUCCESSFUL_COMPLETION, "{why}, so its writes wait for a majority of regions"));
            }
            self.steps.push((partition, PlanPart::Survival));
        }
        Ok(())
    }

    fn add_super(&mut self, cx: &mut Context, name: &str, regions: &[String]) -> Result<()> {
        let mut regions = regions.to_vec();
        regions.sort_unstable();
        regions.dedup();
        // Repeating the definition puts it in force again.
        self.new.super_regions.retain(|it| it.name != name || it.regions != regions);
        if self.new.super_regions.iter().any(|it| it.name == name) {
            bail!(DUPLICATE_OBJECT, "super region \"{name}\" already exists");
        }
        for region in &regions {
            self.require_region(region)?;
            let partition = locality::partition_of(&self.new, region)?;
            if let Some(SuperRegion { name, .. }) = self.new.super_region_of(partition) {
                bail!(INVALID_PARAMETER_VALUE, "region \"{region}\" is already in super region \"{name}\"");
            }
            if let Some(within) = self.jurisdiction(name)
                && !self.cluster.iter().any(|it| it.name == *region && it.jurisdictions.contains(within))
            {
                bail!(INVALID_PARAMETER_VALUE, "within={within}: region \"{region}\" is not in that jurisdiction");
            }
            self.check_restricted(cx, &self.plan_at(region, Some(&regions)))?;
            self.steps.push((partition, PlanPart::Placement));
        }
        self.new.super_regions.push(SuperRegion { name: name.to_owned(), regions });
        Ok(())
    }

    /// Returns its regions.
    fn remove_super(&mut self, name: &str) -> Result<Vec<String>> {
        let Some(at) = self.new.super_regions.iter().position(|it| it.name == name) else {
            bail!(UNDEFINED_OBJECT, "super region \"{name}\" does not exist");
        };
        let regions = self.new.super_regions.remove(at).regions;
        for region in &regions {
            self.steps.push((locality::partition_of(&self.new, region)?, PlanPart::Placement));
        }
        Ok(regions)
    }

    fn check_restricted(&self, cx: &mut Context, plan: &PartitionPlan) -> Result<()> {
        require_goal(self.new.survival.filter(|goal| *goal == Survival::Region), &plan.home, plan.survives)?;
        if let Some(regions) = plan.regions.as_ref().filter(|regions| regions.len() < DOMAINS_TO_SURVIVE) {
            let rows = format!("rows of region \"{}\" that are stored only in {}", plan.home, regions.join(" and "));
            let notice = error!(SUCCESSFUL_COMPLETION, "{rows} will not survive a region failure");
            cx.session.notice(notice.with_hint(format!("That needs {DOMAINS_TO_SURVIVE} regions.")));
        }
        Ok(())
    }

    /// A region of the database may have left the cluster.
    fn require_region(&self, region: &str) -> Result<()> {
        require_in_cluster(&self.cluster, region)?;
        locality::partition_of(&self.new, region).map(drop)
    }

    fn jurisdiction(&self, name: &str) -> Option<&String> {
        self.cluster.iter().flat_map(|it| &it.jurisdictions).find(|known| known.eq_ignore_ascii_case(name))
    }

    fn unused(&self) -> Partitions {
        Partitions(u64::MAX) - self.new.partitions()
    }

    fn add_partition(&mut self, cx: &Context, unused: Partitions, plan: &PartitionPlan) -> Result<Partition> {
        let Some(partition) = cluster(cx)?.add_partition(unused, plan)? else {
            bail!(
                PROGRAM_LIMIT_EXCEEDED,
                "the database has no replication group left for another region or zone configuration"
            );
        };
        self.steps.extend([(partition, PlanPart::Home), (partition, PlanPart::Survival)]);
        self.steps.extend(plan.regions.as_ref().map(|_| (partition, PlanPart::Placement)));
        Ok(partition)
    }

    fn plan_at(&self, home: &str, regions: Option<&[String]>) -> PartitionPlan {
        let survives = survives(&self.cluster, home, regions, self.new.survival);
        PartitionPlan { home: home.to_owned(), regions: regions.map(<[_]>::to_vec), jurisdiction: None, survives }
    }

    fn plan_of(&self, partition: Partition) -> PartitionPlan {
        let jurisdiction = self.new.super_region_of(partition).and_then(|it| self.jurisdiction(&it.name)).cloned();
        PartitionPlan { jurisdiction, ..self.plan_at(self.new.home_of(partition), self.new.placement_of(partition)) }
    }

    /// Changes the catalogue, except for the home of the main partition.
    pub fn place(&self, cx: &Context) -> Result<()> {
        self.steps.iter().try_for_each(|(partition, part)| self.enforce(cx, *partition, *part))
    }

    pub fn enforce(&self, cx: &Context, partition: Partition, part: PlanPart) -> Result<()> {
        let plan = self.plan_of(partition);
        while !cluster(cx)?.advance(partition, &plan, part)? {
            cx.check_interrupts()?;
        }
        Ok(())
    }

    /// Changes the schema.
    pub fn store(&self, cx: &mut Context) -> Result<()> {
        region_schema::store(cx, self.old.as_deref(), self.new.clone())
    }
}
