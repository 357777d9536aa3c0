//! The figures that a forecast rests on, each with its source.

use crate::figures::plain;
use crate::forecast::Figure;
use crate::{Figures, Plan, Prices};

/// Every setting of `[figures]` and `[prices]`. One that differs from its reference was changed by the plan.
pub(crate) fn figures(plan: &Plan) -> Vec<Figure> {
    let (given, usual) = (&plan.figures, Figures::default());
    let number = |setting, value: f64, usual: f64| figure(setting, plain(value), value == usual);
    let mut figures = vec![
        number("growth_percent", given.growth_percent, usual.growth_percent),
        compression(plan, usual.compression_percent),
        number("machine_requests_per_s", given.machine_requests_per_s, usual.machine_requests_per_s),
        number(
            "machine_replicated_writes_per_s",
            given.machine_replicated_writes_per_s,
            usual.machine_replicated_writes_per_s,
        ),
        number("cached_percent", given.cached_percent, usual.cached_percent),
        number("requests_per_user_per_s", given.requests_per_user_per_s, usual.requests_per_user_per_s),
        number("away_percent", given.away_percent, usual.away_percent),
        number("cache_misses_percent", given.cache_misses_percent, usual.cache_misses_percent),
        number("request_ms", given.request_ms, usual.request_ms),
        number("steps", given.steps, usual.steps),
        figure("clients_know_regions", given.clients_know_regions.to_string(), !given.clients_know_regions),
        dns_ttl(plan),
        if_any("warm_up_s", given.warm_up_s, "60 to 180"),
        if_any("line_mbit", given.line_mbit, "unlimited"),
    ];
    figures.extend(prices(&plan.prices));
    figures
}

fn compression(plan: &Plan, usual: f64) -> Figure {
    let setting = "compression_percent";
    match plan.cluster.as_ref().and_then(|cluster| cluster.compression_percent) {
        Some(percent) => Figure { setting, value: plain(percent), source: "the cluster" },
        None => {
            let percent = plan.figures.compression_percent;
            figure(setting, plain(percent), percent == usual)
        }
    }
}

fn dns_ttl(plan: &Plan) -> Figure {
    let figure = if_any("dns_ttl_s", crate::failover::dns_ttl_s(plan), "300 to 900");
    let is_of_cluster = plan.figures.dns_ttl_s.is_none() && crate::failover::dns_ttl_s(plan).is_some();
    if is_of_cluster { Figure { source: "the cluster", ..figure } } else { figure }
}

fn prices(prices: &Prices) -> Vec<Figure> {
    let usual = Prices::default();
    let (least, most) = prices.wan_per_gb;
    let wan = if least == most { plain(least) } else { format!("{least} to {most}") };
    let hours = prices.outage_hours_per_year;
    vec![
        figure("wan_per_gb", wan, prices.wan_per_gb == usual.wan_per_gb),
        if_any("machine_per_month", prices.machine_per_month, "not given"),
        if_any("outage_per_hour", prices.outage_per_hour, "not given"),
        figure("outage_hours_per_year", plain(hours), hours == usual.outage_hours_per_year),
    ]
}

/// A setting without a reference figure: `otherwise` tells how the forecast goes on without it.
fn if_any(setting: &'static str, value: Option<f64>, otherwise: &str) -> Figure {
    figure(setting, value.map_or(otherwise.to_owned(), plain), value.is_none())
}

fn figure(setting: &'static str, value: String, is_usual: bool) -> Figure {
    Figure { setting, value, source: if is_usual { "reference" } else { "the plan" } }
}

#[cfg(test)]
mod tests {
    use super::figures;
    use crate::{EXAMPLE, Plan};

    #[test]
    fn each_figure_tells_whether_the_plan_has_changed_it() {
        let figures = figures(&Plan::parse(EXAMPLE).expect("right"));
        let of = |setting: &str| {
            let figure = figures.iter().find(|figure| figure.setting == setting).expect(setting);
            (figure.value.clone(), figure.source)
        };
        assert_eq!(of("growth_percent"), ("30".to_owned(), "reference"));
        assert_eq!(of("wan_per_gb"), ("0.05".to_owned(), "the plan"));
        assert_eq!(of("line_mbit"), ("unlimited".to_owned(), "reference"));
    }
}
