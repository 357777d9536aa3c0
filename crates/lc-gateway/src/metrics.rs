//! The gateway's metrics, in the Prometheus text format.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::refusal::Refusal;

/// A number that only grows.
#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, count: u64) {
        if count > 0 {
            self.0.fetch_add(count, Ordering::Relaxed);
        }
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// All counters. Their meanings are in [`Metrics::text`].
#[derive(Default)]
pub(crate) struct Metrics {
    pub local: Counter,
    pub forwarded: Counter,
    pub redirected: Counter,
    pub refused: [Counter; Refusal::ALL.len()],
    pub retries: Counter,
    pub connections_refused: Counter,
    pub invalid_cookies: Counter,
    pub sessions_lost: Counter,
    pub sessions_pinned: Counter,
}

/// The current values that other parts of the gateway keep.
pub(crate) struct Gauges {
    pub connections: u64,
    pub has_local_node: bool,
    pub log_lines_dropped: u64,
    /// Each destination's address, and whether its circuit breaker is open.
    pub breakers: Vec<(String, bool)>,
}

impl Metrics {
    pub(crate) fn text(&self, gauges: Gauges) -> String {
        let single = |value: u64| vec![(String::new(), value)];
        let routes = [("local", &self.local), ("forwarded", &self.forwarded), ("redirected", &self.redirected)];
        let routes = routes.map(|(route, count)| (format!("{{route=\"{route}\"}}"), count.get())).to_vec();
        let errors = Refusal::ALL.map(|it| (format!("{{code=\"{}\"}}", it.code()), self.refused[it as usize].get()));
        let breakers = gauges.breakers.into_iter().map(|(to, open)| (format!("{{to=\"{to}\"}}"), u64::from(open)));
        let families = [
            ("requests_total", "Requests that got the application's response or a redirect.", routes),
            ("errors_total", "Requests that the gateway answered with an error.", errors.to_vec()),
            ("retries_total", "Attempts that failed and could be repeated elsewhere.", single(self.retries.get())),
            ("invalid_cookies_total", "Cookies with an invalid signature.", single(self.invalid_cookies.get())),
            ("sessions_lost_total", "Requests marked Lightcone-Session-Lost.", single(self.sessions_lost.get())),
            ("sessions_pinned_total", "Writes whose cookie has no token.", single(self.sessions_pinned.get())),
            ("connections_refused_total", "Connections over a client's share.", single(self.connections_refused.get())),
            ("access_log_dropped_total", "Lines that the access log has lost.", single(gauges.log_lines_dropped)),
            ("connections", "Open client connections.", single(gauges.connections)),
            ("local_node_up", "1 while a node of this region responds.", single(gauges.has_local_node.into())),
            ("breaker_open", "1 while the circuit breaker of a destination is open.", breakers.collect()),
        ];
        let mut text = String::new();
        for (name, help, samples) in families {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let name = format!("lightcone_gateway_{name}");
            text += &format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
            text.extend(samples.iter().map(|(labels, value)| format!("{name}{labels} {value}\n")));
        }
        text
    }
}
