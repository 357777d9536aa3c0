//! Metrics in the text format of Prometheus, version 0.0.4.

use std::fmt::Write;

use lc_node::{Sample, SampleKind};

/// All samples, grouped by name, with the names in the order of their first sample.
pub(crate) fn text(samples: &[Sample]) -> String {
    let mut out = String::new();
    let mut written: Vec<&str> = Vec::new();
    for first in samples {
        if written.contains(&first.name) {
            continue;
        }
        written.push(first.name);
        push_heading(&mut out, first);
        for sample in samples.iter().filter(|sample| sample.name == first.name) {
            push_sample(&mut out, sample);
        }
    }
    out
}

fn push_heading(out: &mut String, sample: &Sample) {
    let kind = match sample.kind {
        SampleKind::Counter => "counter",
        SampleKind::Gauge => "gauge",
        SampleKind::Histogram => "histogram",
    };
    let help = sample.help.replace('\\', "\\\\").replace('\n', "\\n");
    // Writing to a String cannot fail.
    let _ = write!(out, "# HELP {name} {help}\n# TYPE {name} {kind}\n", name = sample.name);
}

fn push_sample(out: &mut String, sample: &Sample) {
    out.push_str(sample.name);
    out.push_str(sample.part);
    for (at, (label, value)) in sample.labels.iter().enumerate() {
        let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        let _ = write!(out, "{}{label}=\"{value}\"", if at == 0 { '{' } else { ',' });
    }
    if !sample.labels.is_empty() {
        out.push('}');
    }
    let _ = match sample.value {
        value if value.is_infinite() => writeln!(out, " {}Inf", if value > 0.0 { '+' } else { '-' }),
        value => writeln!(out, " {value}"),
    };
}

#[cfg(test)]
mod tests {
    use lc_node::{Sample, SampleKind};

    use super::text;

    fn sample(name: &'static str, labels: &[(&'static str, &str)], value: f64) -> Sample {
        let labels = labels.iter().map(|(label, value)| (*label, (*value).to_owned())).collect();
        Sample { name, part: "", help: "Help.", kind: SampleKind::Gauge, labels, value }
    }

    #[test]
    fn samples_of_one_name_stand_together_under_one_heading() {
        let samples = [
            sample("a", &[("peer", "x\"y")], 1.0),
            sample("b", &[], 2.5),
            sample("a", &[("peer", "z"), ("k", "v")], f64::NAN),
        ];
        let expected = "# HELP a Help.\n# TYPE a gauge\na{peer=\"x\\\"y\"} 1\na{peer=\"z\",k=\"v\"} NaN\n# HELP b Help.\n# TYPE b gauge\nb 2.5\n";
        assert_eq!(text(&samples), expected);
        assert!(text(&[sample("c", &[], f64::INFINITY)]).ends_with("c +Inf\n"));
    }
}
