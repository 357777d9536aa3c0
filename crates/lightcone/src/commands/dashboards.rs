//! `lightcone dashboards`: a Grafana dashboard and Prometheus' alert rules, made from the list of metrics.

use std::fs;
use std::io::ErrorKind;

use lc_node::{Alert, SampleKind, Section, Severity};
use serde_json::{Value, json};

use crate::Error;
use crate::cli::DashboardsOptions;
use crate::output::terminal;
use crate::server::metrics::{self, Metric};

/// Writes both files.
pub fn run(options: &DashboardsOptions) -> Result<(), Error> {
    let directory = &options.to;
    fs::create_dir_all(directory).map_err(Error::system(format!("create {}", directory.display())))?;
    let dashboard = serde_json::to_string_pretty(&dashboard()).unwrap_or_default();
    let mut text = String::new();
    for (name, content) in [(DASHBOARD_FILE, format!("{dashboard}\n")), (RULES_FILE, rules())] {
        let file = directory.join(name);
        let is_same = match fs::read(&file) {
            Ok(there) => there == content.as_bytes(),
            Err(error) if error.kind() == ErrorKind::NotFound => false,
            Err(error) => return Err(Error::system(format!("read {}", file.display()))(error)),
        };
        if !is_same {
            fs::write(&file, content).map_err(Error::system(format!("write {}", file.display())))?;
        }
        text += &format!("{}{}\n", file.display(), if is_same { " is up to date" } else { "" });
    }
    text += "Import the dashboard into Grafana, and add the rules to rule_files in prometheus.yml.\n";
    terminal::print(&text)
}

/// A dashboard in Grafana's format, with a row for each section and a panel for each metric.
fn dashboard() -> Value {
    let (metrics, mut panels, mut below) = (metrics::all().collect::<Vec<_>>(), Vec::new(), 0);
    for (title, section) in SECTIONS {
        panels.push(json!({ "type": "row", "title": title, "collapsed": false, "panels": [], "gridPos": { "x": 0, "y": below, "w": 24, "h": 1 } }));
        below += 1;
        let of_section: Vec<&Metric> = metrics.iter().filter(|metric| metric.section == *section).collect();
        for (at, metric) in of_section.iter().enumerate() {
            let place = json!({ "x": at % 3 * 8, "y": below + at / 3 * 7, "w": 8, "h": 7 });
            panels.push(panel(metric, &place));
        }
        below += of_section.len().div_ceil(3) * 7;
    }
    for (id, panel) in panels.iter_mut().enumerate() {
        panel["id"] = json!(id + 1);
    }
    let query = json!({ "query": "label_values(lightcone_uptime_seconds, instance)", "refId": "instances" });
    let source = json!({ "name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus" });
    let node = json!({
        "name": "instance", "label": "Node", "type": "query", "datasource": data_source(), "query": query,
        "includeAll": true, "multi": true, "refresh": 2, "current": { "text": "All", "value": "$__all" },
    });
    json!({
        "uid": "lightcone",
        "title": "Lightcone",
        "tags": ["lightcone"],
        "schemaVersion": 39,
        "refresh": "10s",
        "time": { "from": "now-1h", "to": "now" },
        "templating": { "list": [source, node] },
        "panels": panels,
    })
}

fn panel(metric: &Metric, place: &Value) -> Value {
    let title = metric.name.trim_start_matches("lightcone_").trim_end_matches("_total").replace('_', " ");
    json!({
        "type": "timeseries",
        "title": title,
        "description": metric.help,
        "datasource": data_source(),
        "gridPos": place,
        "fieldConfig": { "defaults": { "unit": unit(metric), "min": 0 }, "overrides": [] },
        "options": { "legend": { "displayMode": "list", "placement": "bottom" }, "tooltip": { "mode": "multi" } },
        "targets": [{ "refId": "A", "datasource": data_source(), "expr": query(metric), "legendFormat": legend(metric) }],
    })
}

/// The panel's query. Counters are shown by their rate, histograms by the time within which 99 of 100 commands were answered.
fn query(metric: &Metric) -> String {
    let name = metric.name;
    match metric.kind {
        SampleKind::Gauge => format!("{name}{{instance=~\"$instance\"}}"),
        SampleKind::Counter => format!("rate({name}{{instance=~\"$instance\"}}[$__rate_interval])"),
        SampleKind::Histogram => format!(
            "histogram_quantile(0.99, sum by (le, table, outcome) (rate({name}_bucket{{instance=~\"$instance\"}}[$__rate_interval])))"
        ),
    }
}

fn legend(metric: &Metric) -> &'static str {
    match (metric.section, metric.kind) {
        (_, SampleKind::Histogram) => "{{table}} {{outcome}}",
        (Section::Regions, _) => "{{instance}} to {{peer_region}} {{peer_node}}",
        (Section::Conflicts, _) => "{{instance}} {{table}}",
        (Section::Monitoring, _) => "{{instance}} {{alarm}}{{webhook}}{{reason}}{{file}}",
        _ if metric.name == "lightcone_clients_stopped_total" => "{{instance}} {{reason}}",
        _ => "{{instance}}",
    }
}

/// Grafana's name for the unit at the end of a metric's name.
fn unit(metric: &Metric) -> &'static str {
    let is_rate = metric.kind == SampleKind::Counter;
    match metric.name.trim_end_matches("_total").rsplit('_').next() {
        Some("bytes") if is_rate => "Bps",
        Some("bytes") => "bytes",
        Some("seconds") => "s",
        Some("milliseconds") => "ms",
        _ if is_rate => "ops",
        _ => "short",
    }
}

/// Alert rules in the format of Prometheus.
fn rules() -> String {
    let mut text = "# Generated by `lightcone dashboards`. Edit a copy, not this file.\n\
         groups:\n  - name: lightcone\n    rules:\n\
         "
    .to_owned();
    let of_metrics = metrics::all().filter_map(|metric| Some((metric.name, metric.alert?)));
    for (name, alert) in [("lightcone_uptime_seconds", NODE_DOWN)].into_iter().chain(of_metrics) {
        let severity = if alert.severity == Severity::Critical { "critical" } else { "warning" };
        let condition = alert.condition.replace("{}", name);
        text += &format!(
            "      - alert: Lightcone{}\n        expr: '{condition}'\n        for: {}\n        labels: {{ severity: {severity} }}\n        annotations: {{ summary: '{{{{ $labels.instance }}}} {}' }}\n",
            alert.name,
            alert.lasts,
            alert.text.replace('\'', "''"),
        );
    }
    text
}

/// A dead node serves no metrics, so its target is recognized by the job's name, or by a metric that it served earlier.
const NODE_DOWN: Alert = Alert {
    name: "NodeDown",
    severity: Severity::Critical,
    condition: "up{job=~\".*lightcone.*\"} == 0 or (up == 0 and on (job, instance) last_over_time({}[1d]))",
    lasts: "1m",
    text: "is down, or Prometheus cannot scrape it",
};

/// The rows of the dashboard, in their order.
const SECTIONS: &[(&str, Section)] = &[
    ("Writes", Section::Writes),
    ("Clients", Section::Clients),
    ("Other regions", Section::Regions),
    ("Conflicts", Section::Conflicts),
    ("Records", Section::Records),
    ("Disk", Section::Disk),
    ("Memory", Section::Memory),
    ("Clock", Section::Clock),
    ("Homes", Section::Homes),
    ("Catalogue and links", Section::Catalogue),
    ("Alarms, traces and certificates", Section::Monitoring),
];

/// The data source that is chosen at the top of the dashboard.
fn data_source() -> Value {
    json!({ "type": "prometheus", "uid": "${source}" })
}

const DASHBOARD_FILE: &str = "lightcone-dashboard.json";
const RULES_FILE: &str = "lightcone-alerts.yml";

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{SECTIONS, dashboard, metrics, rules};

    #[test]
    fn every_metric_has_a_panel_and_every_alert_a_name_of_its_own() {
        let dashboard = dashboard();
        let panels = dashboard["panels"].as_array().expect("a list");
        assert_eq!(panels.len(), metrics::all().count() + SECTIONS.len());
        let rules = rules();
        let names: Vec<&str> = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
        assert!(
            names.contains(&"LightconeRejectingWrites") && names.contains(&"LightconeCertificateExpiring"),
            "{names:?}"
        );
        assert!(!rules.contains("{}"), "{rules}");
    }
}
