//! Distances, and what follows from them: latency, quorums, replication lag.

use super::Section;
use crate::distances::Source;
use crate::figures::{list, plain, seconds};
use crate::latency::Fit;
use crate::{Forecast, Level, Quorum};

/// The forecast beside the measurements of a running cluster.
pub(super) fn comparison(forecast: &Forecast) -> Section {
    let mut section = Section::new("Forecast and measurements", ["", "forecast", "measured"]);
    for each in &forecast.comparisons {
        section.row([each.about.clone(), each.forecast.clone(), each.measured.clone()]);
    }
    section
}

/// The time that each setting of `ack` and `read` adds in each region, and the settings that fit a budget.
pub(super) fn latency(forecast: &Forecast) -> Section {
    let regions = forecast.settings.first().map(|setting| setting.added.as_slice()).unwrap_or_default();
    let headings = ["added ms"].into_iter().chain(regions.iter().map(|added| added.region.as_str()));
    let mut section = Section {
        title: "Latency: what each setting adds".to_owned(),
        headings: headings.map(str::to_owned).collect(),
        ..Section::default()
    };
    section.intro.push(forecast.budget.arithmetic.clone());
    for setting in &forecast.settings {
        let cells = setting.added.iter().map(|added| match (added.ms, added.floor_ms) {
            (Some(0.0), _) => "0".to_owned(),
            (Some(ms), Some(floor_ms)) => format!("{ms:.0} ({floor_ms:.0})"),
            _ => "unknown".to_owned(),
        });
        section.rows.push(std::iter::once(format!("{}={}", setting.dial, setting.setting)).chain(cells).collect());
    }
    section
        .notes
        .push("in brackets: the speed-of-light minimum. A remote home adds the round trip to that region.".to_owned());
    let count = regions.len();
    section.notes.extend(forecast.fits.iter().map(|fit| fitting(fit, count)));
    section
}

/// The settings that stay within a budget, and where.
fn fitting(fit: &Fit, regions: usize) -> String {
    let each = fit.settings.iter().map(|(setting, places)| match places.len() == regions {
        true => format!("{setting} everywhere"),
        false => format!("{setting} in {}", list(places)),
    });
    let each = each.collect::<Vec<_>>().join("; ");
    let settings = if each.is_empty() { "none".to_owned() } else { each };
    format!("{} within {} ms: {settings}", fit.dial, plain(fit.within_ms))
}

/// Distance, floor and round trip of each pair.
pub(super) fn round_trips(forecast: &Forecast) -> Section {
    let mut section =
        Section::new("Round trips", ["between", "and", "km", "light ms", "expected ms", "x light", "source"]);
    for trip in &forecast.round_trips {
        let source = match trip.source {
            Source::Cluster => "measured by the cluster",
            Source::Cloud => "measured between clouds",
            Source::Estimate => "estimated: 1.6 x light",
        };
        let factor = if trip.floor_ms > 0.0 { format!("{:.1}", trip.ms / trip.floor_ms) } else { "-".to_owned() };
        let numbers = [format!("{:.0}", trip.km), plain(trip.floor_ms), plain(trip.ms), factor];
        let [km, light, expected, factor] = numbers;
        section.row([trip.from.clone(), trip.to.clone(), km, light, expected, factor, source.to_owned()]);
    }
    section
}

/// A row for each W and a column for each R; of many regions only the choices that matter.
pub(super) fn quorums(forecast: &Forecast) -> Section {
    let count = forecast.quorums.first().map_or(0, |choice| choice.regions);
    let title = format!("Quorums of {count} regions: a read sees every acknowledged write if W + R > {count}");
    match forecast.quorums.len() {
        0 | 1 => Section::default(),
        choices if choices == count * count => square(title, count, &forecast.quorums),
        _ => listed(&title, &forecast.quorums),
    }
}

fn square(title: String, count: usize, quorums: &[Quorum]) -> Section {
    let reads = (1..=count).map(|answers| format!("R={answers}"));
    let headings = std::iter::once("ack \\ read".to_owned()).chain(reads).chain(["writes survive".to_owned()]);
    let mut section = Section { title, headings: headings.collect(), ..Section::default() };
    for row in quorums.chunks(count) {
        let cells = row.iter().map(sum);
        let name = format!("W={}", row[0].write_acks);
        section.rows.push(std::iter::once(name).chain(cells).chain([losses(row[0].failures_write)]).collect());
    }
    let survive = quorums.iter().take(count).map(|choice| losses(choice.failures_read));
    section.rows.push(std::iter::once("reads survive".to_owned()).chain(survive).chain([String::new()]).collect());
    section
}

fn listed(title: &str, quorums: &[Quorum]) -> Section {
    let mut section = Section::new(title, ["W (ack)", "R (read)", "W + R", "writes survive", "reads survive"]);
    for choice in quorums {
        let numbers = [choice.write_acks, choice.read_answers].map(|number| number.to_string());
        let [acks, answers] = numbers;
        section.row([acks, answers, sum(choice), losses(choice.failures_write), losses(choice.failures_read)]);
    }
    section
}

fn sum(choice: &Quorum) -> String {
    let verdict = if choice.overlap { "yes" } else { "no" };
    format!("{}+{} {verdict}", choice.write_acks, choice.read_answers)
}

fn losses(count: usize) -> String {
    if count == 1 { "1 failure".to_owned() } else { format!("{count} failures") }
}

/// The time until a write shows in another region.
pub(super) fn lags(forecast: &Forecast) -> Section {
    let mut section = Section::new(
        "Replication lag: time until a write is visible in other regions",
        ["between", "and", "lag", "arithmetic", ""],
    );
    for lag in &forecast.lags {
        let level = match lag.level {
            Level::Fine => "",
            Level::Warning => "WARNING: above 30 s",
            Level::Alarm => "ALARM: above 5 min",
        };
        section.row([
            lag.from.clone(),
            lag.to.clone(),
            seconds(lag.ms / 1000.0),
            lag.arithmetic.clone(),
            level.to_owned(),
        ]);
    }
    section
}
