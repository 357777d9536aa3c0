//! The stories of `tests/`: programs that start real servers, break them, and judge what is left. One entry makes a folder there a chore,
//! `cargo xtask NAME`, and gives `check` its step of that name.

mod previous;

use std::path::PathBuf;
use std::process::Command;

use crate::failure::Failure;
use crate::form::Form;
use crate::setup::{debian, node, python};
use crate::tally::{Tally, counted};
use crate::world::{DEFAULT_REGIONS, World};
use crate::{process, workspace};

/// A folder of `tests/` with a `run.py`.
pub struct Story {
    /// Its folder, its chore, and its step.
    pub name: &'static str,
    /// For whoever asks what there is.
    pub usage: &'static str,
    /// The dev world that it finds running; without regions it starts its servers itself.
    regions: &'static [&'static str],
    /// The arguments by which the short form of the check plays less of it, or a quicker part.
    short: &'static [&'static str],
    /// The arguments of the long form.
    long: &'static [&'static str],
    /// Whether `check` plays it again after a failure, and takes the second result: its claims are about seconds, which whatever else a machine does can
    /// spoil. Both runs are shown, and the first failure is named at the end. Stories in which writes may be lost have one try.
    second_try: bool,
    /// Builds what it needs beside the server, and tells it; it sees the arguments.
    prepare: fn(&[String], &mut Command) -> Result<(), Failure>,
}

pub const STORIES: &[Story] = &[
    Story {
        name: "flights",
        usage: "a year of flights through three regions, with a cut and a kill: --all, or --sample N",
        // Three regions of one country, because these flights are: each is the nearest one to some of the airports.
        regions: &["us-east", "us-central", "us-west"],
        long: &["--sample", "20000"],
        ..PLAIN
    },
    Story {
        name: "presets",
        usage: "one world through every preset, with a cut and a kill; --json FILE for what was measured",
        regions: DEFAULT_REGIONS,
        second_try: true,
        ..PLAIN
    },
    Story {
        name: "watching",
        usage: "overview, alarms, figures, costs and dashboards while a region is cut off",
        regions: DEFAULT_REGIONS,
        second_try: true,
        prepare: |_, command| {
            command.arg("--promtool").arg(debian::promtool()?);
            Ok(())
        },
        ..PLAIN
    },
    Story {
        name: "crash",
        usage: "real servers, SIGKILL at random moments under load; --rounds N, --seed S, --json, --notices",
        short: &["--rounds", "5", "--notices"],
        long: &["--rounds", "30", "--notices"],
        ..PLAIN
    },
    Story {
        name: "zones",
        usage: "two nodes in each region, one of which is killed under load again and again; --kills N, --seed S",
        short: &["--kills", "4"],
        long: &["--kills", "50"],
        ..PLAIN
    },
    Story {
        name: "neighbours",
        usage: "a region's second machine joins, takes over the vote of the first one, and outlives it; --short",
        short: &["--short"],
        ..PLAIN
    },
    Story {
        name: "homes",
        usage: "tables whose writes one region decides: cut off, moved under load, replaced and lost; --increments N, --kills N, --seed S",
        short: &["--increments", "2000", "--kills", "3"],
        ..PLAIN
    },
    Story {
        name: "orders",
        usage: "a shop takes orders in three regions while the one that decides is lost, replaced and back; --days N",
        short: &["--days", "1"],
        ..PLAIN
    },
    Story {
        name: "queues",
        usage: "lists, streams, scripts and messages in three regions: waiting, hanging up, counting, and bad input",
        ..PLAIN
    },
    Story {
        name: "applications",
        usage: "queues, locks, rate limits and messages of Redis programs in three regions, through two cuts and a kill; --operations N, --only NAME…",
        short: &["--operations", "80"],
        second_try: true,
        prepare: |_, command| {
            command.arg("--node").arg(node::applications()?);
            Ok(())
        },
        ..PLAIN
    },
    Story {
        name: "catchup",
        usage: "regions that were away for too long, join or were emptied go on from records; --short, --long, --json FILE, STORY…",
        short: &["--short"],
        prepare: |_, _| process::build_example("rot_row"),
        ..PLAIN
    },
    Story {
        name: "disk",
        usage: "a real server on a small disk that fills up, in a mount namespace of its own; --long",
        long: &["--long"],
        second_try: true,
        ..PLAIN
    },
    Story {
        name: "memory",
        usage: "a real server whose clients never read, stop half-way, ask for too much or sit there",
        second_try: true,
        ..PLAIN
    },
    Story {
        name: "backup",
        usage: "a region backed up under load, and a cluster of other regions made of it",
        ..PLAIN
    },
    Story {
        name: "compare",
        usage: "random commands to Redis and to one region, which answer alike; --seed N, --commands N",
        short: &["--commands", "6000"],
        long: &["--commands", "200000"],
        prepare: |_, _| debian::redis(),
        ..PLAIN
    },
    Story {
        name: "machines",
        usage: "docs/start/first-cluster.md done as it stands, on three machines that are shells of their own",
        ..PLAIN
    },
    Story {
        name: "upgrade",
        usage: "each earlier release is built and upgraded to this one under load; --previous FILE takes a built one, --golden needs none; --json",
        short: &["--golden"],
        prepare: previous::tell,
        ..PLAIN
    },
];

const PLAIN: Story =
    Story { name: "", usage: "", regions: &[], short: &[], long: &[], second_try: false, prepare: |_, _| Ok(()) };

/// The story of this name.
pub fn named(name: &str) -> Option<&'static Story> {
    STORIES.iter().find(|story| story.name == name)
}

/// The part of a story that `check` plays, counted as the checks that its program makes.
pub fn check(name: &str, form: Form) -> Result<Tally, Failure> {
    let story = named(name).ok_or_else(|| Failure::new(format!("there is no story {name}")))?;
    let arguments = match form {
        Form::Short => story.short,
        Form::Long => story.long,
    };
    let arguments: Vec<String> = arguments.iter().map(|&argument| argument.to_owned()).collect();
    // A folder of its own: `cargo xtask NAME` may run at the same time.
    let world = format!("{name}-check");
    let play = || story.with_program(&world, &arguments, counted);
    if story.second_try { twice(name, play) } else { play() }
}

/// Plays again after a failure, and takes the second result; the first failures are named with it.
pub fn twice(name: &str, play: impl Fn() -> Result<Tally, Failure>) -> Result<Tally, Failure> {
    let first = play()?;
    if first.failed == 0 {
        return Ok(first);
    }
    println!("{name}: a second try, because its claims are about seconds");
    let mut second = play()?;
    second.failures.extend(first.failures.iter().map(|line| format!("first try: {line}")));
    Ok(second)
}

impl Story {
    /// The whole story, as a chore; arguments go to its program.
    pub fn play(&self, arguments: &[String]) -> Result<(), Failure> {
        process::build_server()?;
        self.with_program(self.name, arguments, process::run)
    }

    /// Gives the ready command to `run`, and ends the world afterwards if the story has one.
    fn with_program<T>(
        &self,
        world: &str,
        arguments: &[String],
        run: impl FnOnce(&mut Command) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut command = process::command(python::environment()?);
        command.arg("-u").arg(self.folder().join("run.py"));
        (self.prepare)(arguments, &mut command)?;
        if self.regions.is_empty() {
            command.arg("--binary").arg(workspace::program("lightcone"));
            command.arg("--data").arg(workspace::target().join("worlds").join(world));
            return run(command.args(arguments));
        }
        let world = World::start(world, self.regions, &[])?;
        run(command.arg("--world").arg(world.description()?).args(arguments))
    }

    fn folder(&self) -> PathBuf {
        workspace::root().join("tests").join(self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::STORIES;

    #[test]
    fn every_folder_of_tests_with_a_program_is_a_story() {
        let folders = std::fs::read_dir(crate::workspace::root().join("tests")).expect("the folder is there").flatten();
        let with_program = folders.filter(|folder| folder.path().join("run.py").exists());
        let mut found: Vec<String> =
            with_program.map(|folder| folder.file_name().to_string_lossy().into_owned()).collect();
        found.sort();
        let mut known: Vec<&str> = STORIES.iter().map(|story| story.name).collect();
        known.sort_unstable();
        assert_eq!(found, known);
    }
}
