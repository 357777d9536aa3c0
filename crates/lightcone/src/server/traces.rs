//! Sends spans of followed writes to an OpenTelemetry collector: OTLP over HTTP, as JSON.
//!
//! The format is small and fixed, so it is written here: the libraries for it send from threads of their own, and bring a dozen crates.

use std::time::Duration;

use lc_node::{Span, TraceConfig};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::config::TracesConfig;
use crate::Error;
use crate::client::http::{Answer, Target, Trust};

/// Spans on their way to a collector.
pub struct Exporter {
    target: Target,
    spans: mpsc::Receiver<Span>,
}

impl Exporter {
    /// The exporter of a configuration, with what the node needs for it; nothing if no collector is named.
    pub fn open(config: &TracesConfig) -> Result<Option<(Exporter, TraceConfig)>, Error> {
        let Some(url) = &config.url else { return Ok(None) };
        let trust = config.authority_file.as_deref().map_or(Trust::Nobody, Trust::Signer);
        let target = Target::parse("traces.url", url, trust, None)?;
        let (sender, spans) = mpsc::channel(SPANS_MAX);
        Ok(Some((Exporter { target, spans }, TraceConfig { one_in: config.one_in, spans: sender })))
    }

    /// Sends what comes for as long as the node runs. A collector that does not answer costs its spans, and one line in the log.
    pub async fn run(mut self) {
        let (mut batch, mut was_refused) = (Vec::new(), false);
        while self.spans.recv_many(&mut batch, BATCH_MAX).await > 0 {
            // More of the same write follows at once.
            tokio::time::sleep(EVERY).await;
            while batch.len() < BATCH_MAX
                && let Ok(span) = self.spans.try_recv()
            {
                batch.push(span);
            }
            let body = request(&batch).to_string();
            let sent = self.target.ask("POST", "/v1/traces", Some(&body), LIMIT).await.and_then(Answer::ok);
            if let Err(error) = &sent
                && !was_refused
            {
                tracing::warn!(%error, "cannot send traces to the collector");
            }
            was_refused = sent.is_err();
            batch.clear();
        }
    }
}

/// A request in the format of OTLP 1, where ids are hexadecimal and times are text.
fn request(spans: &[Span]) -> Value {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let attribute = |(name, value): &(&str, String)| json!({ "key": name, "value": { "stringValue": value } });
    let shown = spans.iter().map(|span| {
        json!({
            "traceId": hex(&span.trace_id),
            "spanId": hex(&span.span_id),
            "parentSpanId": span.parent_id.map(|id| hex(&id)).unwrap_or_default(),
            "name": span.name,
            "kind": if span.parent_id.is_none() { SERVER } else { INTERNAL },
            "startTimeUnixNano": span.start_ns.to_string(),
            "endTimeUnixNano": span.end_ns.to_string(),
            "attributes": span.attributes.iter().map(attribute).collect::<Vec<_>>(),
        })
    });
    let service = json!({ "key": "service.name", "value": { "stringValue": "lightcone" } });
    json!({ "resourceSpans": [{
        "resource": { "attributes": [service] },
        "scopeSpans": [{ "scope": { "name": "lightcone" }, "spans": shown.collect::<Vec<_>>() }],
    }] })
}

/// Kinds of spans.
const INTERNAL: u8 = 1;
const SERVER: u8 = 2;
const SPANS_MAX: usize = 4096;
const BATCH_MAX: usize = 512;
const EVERY: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use lc_node::Span;

    use super::request;

    #[test]
    fn a_span_is_written_as_collectors_read_it() {
        let span = Span {
            trace_id: [1; 16],
            span_id: [2; 8],
            parent_id: None,
            name: "write",
            start_ns: 1_766_300_000_000_000_000,
            end_ns: 1_766_300_000_001_000_000,
            attributes: vec![("lightcone.region", "oslo".to_owned())],
        };
        let request = request(&[span]);
        let shown = &request["resourceSpans"][0]["scopeSpans"][0]["spans"][0];
        assert_eq!(shown["traceId"], "01010101010101010101010101010101");
        assert_eq!((&shown["parentSpanId"], &shown["startTimeUnixNano"]), (&"".into(), &"1766300000000000000".into()));
        assert_eq!(shown["attributes"][0]["value"]["stringValue"], "oslo");
    }
}
