//! Which pattern suits a table, by its load and its wishes: the default dials or a preset, and the dials that differ.

use lc_policy::{
    Ack, Durability, Home, Merge, Placement, Policy, PolicyChange, Preset, REGIONS_FOR_FAILOVER, Read, Site, Writers,
};

use crate::center::center_within;
use crate::distances::Distances;
use crate::document::Given;
use crate::figures::{list, ms, plain, seconds};
use crate::lag::lag_s;
use crate::latency::expected;
use crate::{Plan, Table, WrittenFrom};

/// A preset with a table's own dials, and the reasons.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Choice {
    /// `None` for the default dials.
    pub preset: Option<&'static Preset>,
    pub dials: PolicyChange,
    pub why: Vec<String>,
}

impl Choice {
    fn of(preset: &str, why: impl Into<String>) -> Choice {
        let preset = Preset::named(preset).expect("a test chooses every preset that is named here");
        Choice { preset: Some(preset), dials: PolicyChange::default(), why: vec![why.into()] }
    }

    /// The preset's name, or `default`.
    pub fn name(&self) -> &'static str {
        self.preset.map_or("default", |preset| preset.name)
    }

    fn with_home(mut self, home: &str) -> Choice {
        self.dials.writers = Some(Writers::Home(Home::Region(home.to_owned())));
        self
    }

    /// The home region of the whole table.
    pub fn home(&self) -> Option<&str> {
        match &self.dials.writers {
            Some(Writers::Home(Home::Region(home))) => Some(home),
            _ => None,
        }
    }

    /// The policy that `table create` makes of the same words.
    pub fn policy(&self, distances: &Distances) -> Policy {
        let topology = &distances.measured;
        let Some(preset) = self.preset else {
            let is_single_server = topology.regions.len() == 1;
            let site = Site { topology, is_single_server, asked: "", home: None, placement: &Placement::Everywhere };
            return self.dials.apply_following(&Policy::default(), &site).expect("the choice sets no ack or failover");
        };
        let base = preset.policy_at(&topology.clone().within(self.dials.placement.as_ref()), self.home());
        self.dials.apply(&base).with_auto_failover(topology)
    }
}

/// The pattern for a table: the one that was asked for, or the one that its load and wishes suggest.
pub(crate) fn choice(plan: &Plan, table: &Table, distances: &Distances) -> Choice {
    let chosen = match (table.preset, by_default(plan, table, distances)) {
        (Some(preset), _) => asked(plan, table, distances, preset),
        (None, Some(choice)) => return choice,
        (None, None) => suggested(plan, table, distances),
    };
    let mut choice = placed(plan, table, chosen);
    keep_what_may_not_be_lost(plan, table, distances, &mut choice);
    read_through_a_loss(table, distances, &mut choice);
    choice
}

/// The default dials, unless the plan accepts lost or conflicting writes, or has a latency limit that they would miss.
fn by_default(plan: &Plan, table: &Table, distances: &Distances) -> Option<Choice> {
    let accepts_loss = table.wishes.may_lose_s.as_ref().is_some_and(|wish| wish.value > 0.0);
    if accepts_loss || table.conflicts_percent.is_some() || suits_global(plan, table) {
        return None;
    }
    let dials = PolicyChange { durability: Some(Durability::Auto), ..PolicyChange::default() };
    let why = "keys behave as in one Redis; set write_ms, read_ms or may_lose_s to trade that for speed".to_owned();
    let mut choice = Choice { preset: None, dials, why: vec![why] };
    if plan.regions.len() > 1 {
        choice = with_nearest_home(table, choice, home(plan, table, distances));
    }
    let choice = placed(plan, table, choice);
    let policy = choice.policy(distances);
    policy.check(&distances.measured).ok()?;
    let allows = |limit: &Option<Given<f64>>, ms: f64| limit.as_ref().is_none_or(|limit| ms <= limit.value);
    let is_fast_enough = expected(plan, &policy, distances)
        .iter()
        .all(|waits| allows(&table.wishes.write_ms, waits.write_ms) && allows(&table.wishes.read_ms, waits.read_ms));
    is_fast_enough.then_some(choice)
}

/// Adds the placement that `stays_in` needs.
fn placed(plan: &Plan, table: &Table, mut choice: Choice) -> Choice {
    if !table.stays_in.is_empty() && table.stays_in.len() < plan.regions.len() {
        let placement = Placement::regions(table.stays_in.clone());
        choice.dials.placement = Some(placement.expect("the plan's regions have right names"));
        choice.why.push(format!("its data stays in {}{}", list(&table.stays_in), outside(plan, table)));
    }
    choice
}

fn holders(plan: &Plan, table: &Table) -> usize {
    plan.regions.iter().filter(|region| table.may_lie_in(&region.name)).count()
}

/// Whether local strong reads are worth writes that wait for every region.
fn suits_global(plan: &Plan, table: &Table) -> bool {
    let is_rarely_written = table.writes_percent <= RARE_WRITES_PERCENT && table.wishes.write_ms.is_none();
    table.read_latest && is_rarely_written && holders(plan, table) >= REGIONS_FOR_FAILOVER
}

/// Without a home, a staleness bound cannot be proved while any region is down, so such reads would fail everywhere
/// until that region is removed.
fn read_through_a_loss(table: &Table, distances: &Distances, choice: &mut Choice) {
    let policy = choice.policy(distances);
    let is_bounded = matches!(policy.read, Read::Bounded(_)) && policy.writers == Writers::Any;
    if is_bounded && table.preset.is_none() && table.wishes.back_within_s.is_some() {
        choice.dials.read = Some(Read::Session);
        choice.why.push("read=session: bounded reads would fail everywhere while a region is down".to_owned());
    }
}

/// The regions whose users have to ask another one.
fn outside(plan: &Plan, table: &Table) -> String {
    let outside = plan.regions.iter().filter(|region| region.requests_per_s > 0.0 && !table.may_lie_in(&region.name));
    let names: Vec<&str> = outside.map(|region| region.name.as_str()).collect();
    if names.is_empty() {
        String::new()
    } else {
        format!("; clients in {} must connect to those regions", list(&names))
    }
}

fn asked(plan: &Plan, table: &Table, distances: &Distances, preset: &'static Preset) -> Choice {
    let choice = Choice::of(preset.name, "the plan specifies this preset");
    let is_open = preset.policy(&distances.measured).writers == Writers::Home(Home::Unsaid);
    if is_open { choice.with_home(home(plan, table, distances)) } else { choice }
}

/// The rules of thumb, the strictest needs first.
fn suggested(plan: &Plan, table: &Table, distances: &Distances) -> Choice {
    let home = home(plan, table, distances);
    let users: Vec<&str> =
        plan.regions.iter().filter(|region| region.requests_per_s > 0.0).map(|region| region.name.as_str()).collect();
    if suits_global(plan, table) {
        let share = plain(table.writes_percent);
        let why = format!("only {share} % of requests write, so writes wait for every region and reads for none");
        return Choice::of("global", why).with_home(home);
    }
    if table.exact && holders(plan, table) >= REGIONS_FOR_FAILOVER {
        return consensus(table, home);
    }
    if table.exact {
        let reason = if table.home.is_some() { "as the plan specifies" } else { "which is closest to most requests" };
        let why = format!("money, stock and unique names need a single home region: {home}, {reason}");
        return exact(table, Choice::of("active-passive", why).with_home(home));
    }
    if table.stays_in.len() == 1 {
        return Choice::of("partitioned", "only one region may store the records").with_home(home);
    }
    if let ([only], true, true) = (users.as_slice(), plan.regions.len() > 1, has_no_wish(table)) {
        let why = format!(
            "all users are in {only}, and no requirement needs another region, so more regions would only add cost"
        );
        return alone(Choice::of("crdt", why), only);
    }
    match table.written_from {
        WrittenFrom::OneRegion => latest(
            table,
            Choice::of(
                "active-passive",
                "one region executes writes, and the other regions replicate them and serve reads",
            )
            .with_home(home),
        ),
        WrittenFrom::OwnRegion => {
            let why =
                format!("each record is written mostly from one region, which its key names: {}:{home}:42", table.name);
            latest(table, Choice::of("home-region", why))
        }
        WrittenFrom::Everywhere if table.read_latest => {
            let why = "every region writes, and every read must see the latest acknowledged write";
            let mut choice = Choice::of("leaderless", why);
            choice.dials.merge = Some(Merge::Typed);
            choice.why.push("merge=typed: concurrent increments add up".to_owned());
            choice
        }
        WrittenFrom::Everywhere => merged(table),
    }
}

/// A consensus table, for exact records in three regions or more.
fn consensus(table: &Table, home: &str) -> Choice {
    let why = "money, stock and unique names need one order of writes, which a majority of regions commits";
    let mut choice = with_nearest_home(table, Choice::of("external", why), home);
    if !table.read_latest {
        choice.dials.read = Some(Read::Session);
        choice.why.push("read=session: reads are local, because the plan does not ask for read_latest".to_owned());
    }
    choice
}

/// Gives each key the home that it names if each record has a region of its own, and otherwise all keys `home`.
fn with_nearest_home(table: &Table, choice: Choice, home: &str) -> Choice {
    let mut choice = choice.with_home(home);
    if table.written_from == WrittenFrom::OwnRegion && table.home.is_none() {
        choice.dials.writers = Some(Writers::Home(Home::Segment(2)));
        choice.why.push(format!("each key names its home region: {}:{home}:42", table.name));
    } else {
        let reason = if table.home.is_some() { "as the plan specifies" } else { "which is closest to most requests" };
        choice.why.push(format!("its home is {home}, {reason}"));
    }
    choice
}

fn has_no_wish(table: &Table) -> bool {
    table.wishes.may_lose_s.is_none() && table.wishes.back_within_s.is_none() && table.home.is_none()
}

fn alone(mut choice: Choice, region: &str) -> Choice {
    choice.dials.placement = Some(Placement::Regions(vec![region.to_owned()]));
    choice
}

fn exact(table: &Table, mut choice: Choice) -> Choice {
    choice.dials.ack = Some(Ack::Majority);
    choice.why.push("ack=majority: acknowledged writes survive a region failure".to_owned());
    latest(table, choice)
}

fn latest(table: &Table, mut choice: Choice) -> Choice {
    if table.read_latest {
        choice.dials.read = Some(Read::Strong);
        choice.why.push("read=strong: every read sees the latest write".to_owned());
    }
    choice
}

/// Every region accepts writes, and a rule merges concurrent ones.
fn merged(table: &Table) -> Choice {
    match table.conflicts_percent {
        Some(percent) if percent < RARE_PERCENT => {
            let why =
                "increments add up, the newest string wins, and `lightcone conflicts list` shows the losing writes";
            Choice::of("crdt", format!("{} % of writes conflict: {why}", plain(percent)))
        }
        Some(percent) if percent > OFTEN_PERCENT => {
            let why =
                "counters, sets and hashes merge by their type; for documents, use the siblings preset or a json rule";
            Choice::of("crdt", format!("{} % of writes conflict: {why}", plain(percent)))
        }
        _ => Choice::of(
            "crdt",
            "every region writes: each region executes writes locally, and counters, sets and hashes merge by \
             their type",
        ),
    }
}

/// Turns `ack` up where the loss of a region would take more than the wish allows, and down where a preset waits for more than anybody wished.
fn keep_what_may_not_be_lost(plan: &Plan, table: &Table, distances: &Distances, choice: &mut Choice) {
    let policy = choice.policy(distances);
    let holders: Vec<&str> =
        policy.regions(&distances.expected).into_iter().map(|region| region.name.as_str()).collect();
    let Some(wish) = table.wishes.may_lose_s.as_ref().filter(|_| holders.len() > 1) else { return };
    let nearest = |from: &&str| {
        let other = distances.nearest(from).find(|name| holders.contains(name))?;
        Some(lag_s(plan, distances, from, other))
    };
    let lag_s = holders.iter().filter_map(nearest).fold(0.0, f64::max);
    let acks = policy.ack.needed(holders.len());
    if wish.value < lag_s && acks < 2 {
        choice.dials.ack = Some(Ack::Regions(2));
        let bound = if wish.value == 0.0 { "nothing".to_owned() } else { format!("at most {}", seconds(wish.value)) };
        let alone = seconds(lag_s);
        choice.why.push(format!(
            "ack=regions(2): the plan allows {bound} to be lost in a region failure, and a write can stay \
                unreplicated for up to {alone}"
        ));
        if holders.len() == 2 {
            let stops = "with two regions, each write needs both, so no write is acknowledged while one is down; a third \
                region keeps writes available";
            choice.why.push(stops.to_owned());
        }
    }
    let is_free = table.preset.is_none() && !table.exact && !table.read_latest;
    let budget = table.wishes.write_ms.as_ref().map(|given| given.value);
    let slowest_ms = || expected(plan, &policy, distances).iter().map(|waits| waits.write_ms).fold(0.0, f64::max);
    let is_bearable = is_free && acks > 1 && wish.value >= lag_s;
    if let Some(budget_ms) = budget.filter(|&budget_ms| is_bearable && budget_ms < slowest_ms()) {
        choice.dials.ack = Some(Ack::Local);
        choice.why.push(format!(
            "ack=local: a write budget of {} is too short to wait for other regions, and {} may be lost",
            ms(budget_ms),
            seconds(wish.value)
        ));
    }
}

/// The region that was named, or the one with the shortest way from most requests.
fn home<'a>(plan: &'a Plan, table: &'a Table, distances: &Distances) -> &'a str {
    match &table.home {
        Some(home) => home,
        None => center_within(plan, distances, |region| table.may_lie_in(region)),
    }
}

/// Below this share of concurrent writes, losing one to a newer one is bearable.
const RARE_PERCENT: f64 = 0.1;
/// Up to this share of writes, local strong reads are worth a write that waits for the farthest region.
const RARE_WRITES_PERCENT: f64 = 2.0;
/// Above this share, people notice.
const OFTEN_PERCENT: f64 = 5.0;

#[cfg(test)]
mod tests;
