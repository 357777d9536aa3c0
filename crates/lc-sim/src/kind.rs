//! Everything that `sim` does with a kind of world: one seed with its trace, many seeds with a sum, and the hunt for seeded bugs.

use std::collections::BTreeMap;
use std::fmt;
use std::process::ExitCode;
use std::time::Duration;

use lc_env::{Clock, RealClock};
use lc_sim::Violation;

use crate::run::Threads;
use crate::{Options, exit, run};

/// A kind of world, one for each seed.
pub(crate) trait Kind: Copy + Send + 'static {
    type Bug: Copy + fmt::Debug + 'static;
    type Report: Default + Send + 'static;

    /// The option that chooses these worlds, and what they are about.
    const OPTION: &'static str;
    const ABOUT: &'static str;
    const BUGS: &'static [Self::Bug];

    fn run(self, seed: u64, bug: Option<Self::Bug>, keep_trace: bool) -> Self::Report;

    fn shown(report: &Self::Report) -> Shown<'_>;

    /// The violation by which a seeded bug counts as found.
    fn found(report: &Self::Report) -> Option<&Violation> {
        Self::shown(report).violations.first()
    }

    fn add(sum: &mut Self::Report, report: &Self::Report);

    /// The sums to be shown, by name.
    fn counts(sum: &Self::Report) -> Vec<(&'static str, u64)>;
}

/// The parts that the reports of all kinds have.
pub(crate) struct Shown<'a> {
    pub seed: u64,
    pub simulated: Duration,
    pub trace: &'a str,
    pub trace_hash: u128,
    pub violations: &'a [Violation],
    pub refused: &'a BTreeMap<&'static str, u64>,
}

pub(crate) fn start<K: Kind>(options: &Options, kind: K) -> ExitCode {
    let named = |name: &str| K::BUGS.iter().copied().find(|bug| format!("{bug:?}").eq_ignore_ascii_case(name));
    match (options.seed, options.bug.as_deref()) {
        (Some(seed), bug) => one(kind, seed, bug.and_then(named)),
        (None, Some("all")) => hunt(options, kind, K::BUGS),
        (None, Some(name)) => match named(name) {
            Some(bug) => hunt(options, kind, &[bug]),
            None => {
                let all: Vec<String> = K::BUGS.iter().map(|bug| format!("{bug:?}")).collect();
                eprintln!("there is no bug {name:?} of {}; there are: {}", K::ABOUT, all.join(", "));
                ExitCode::from(2)
            }
        },
        (None, None) => many(options, kind),
    }
}

fn one<K: Kind>(kind: K, seed: u64, bug: Option<K::Bug>) -> ExitCode {
    let report = kind.run(seed, bug, true);
    let shown = K::shown(&report);
    print!("{}", shown.trace);
    print_violations(&shown);
    println!("seed {seed}: trace {:032x}, {} violations", shown.trace_hash, shown.violations.len());
    exit(shown.violations.is_empty())
}

fn many<K: Kind>(options: &Options, kind: K) -> ExitCode {
    let clock = RealClock::new();
    let (mut sum, mut seeds, mut bad) = (K::Report::default(), 0, 0);
    let threads = Threads::start(options, move |seed| kind.run(seed, None, false));
    for report in &threads.reports {
        seeds += 1;
        K::add(&mut sum, &report);
        let shown = K::shown(&report);
        if !shown.violations.is_empty() {
            bad += 1;
            print_violations(&shown);
            let (seed, slices) = (shown.seed, options.slices_flag());
            println!("seed {seed} FAILED; see it with: cargo xtask sim {}{slices} --seed {seed}", K::OPTION);
        }
        if options.seconds_max > 0 && clock.monotonic().as_secs() >= options.seconds_max {
            threads.stop();
        }
    }
    print::<K>(&sum, seeds, bad, clock.monotonic(), options.json);
    exit(bad == 0)
}

/// Runs seeds with each bug until it is found.
fn hunt<K: Kind>(options: &Options, kind: K, bugs: &[K::Bug]) -> ExitCode {
    run::hunt(options, bugs, |bug| {
        (options.from..options.from + options.seeds).find_map(|seed| {
            let report = kind.run(seed, Some(bug), false);
            K::found(&report).map(|violation| (seed, violation.checker))
        })
    })
}

fn print<K: Kind>(sum: &K::Report, seeds: u64, bad: u64, took: Duration, json: bool) {
    let shown = K::shown(sum);
    let (hours, took) = (shown.simulated.as_secs_f64() / 3600.0, took.as_secs_f64());
    let counts = [("seeds", seeds), ("failed", bad)].into_iter().chain(K::counts(sum));
    if json {
        let name = |name: &str| name.replace([' ', '-'], "_").replace(',', "");
        let counts: String = counts.map(|(of, count)| format!(r#""{}":{count},"#, name(of))).collect();
        println!(r#"{{{counts}"simulated_hours":{hours:.3},"real_seconds":{took:.1}}}"#);
        return;
    }
    counts.for_each(|(name, count)| println!("{name:<17} {count:>12}"));
    for (code, count) in shown.refused {
        println!("{:<17} {count:>12}", format!("refused {}", code.to_lowercase()));
    }
    println!("simulated hours   {hours:>12.2}");
    println!("real seconds      {took:>12.1}");
}

fn print_violations(shown: &Shown<'_>) {
    for violation in shown.violations.iter().take(VIOLATIONS_SHOWN) {
        println!("seed {}: {}: {}", shown.seed, violation.checker, violation.what);
    }
}

const VIOLATIONS_SHOWN: usize = 20;
