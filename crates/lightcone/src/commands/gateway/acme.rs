//! Keeps a gateway's certificate file current by ACME. The listener reloads that file like any other certificate.

mod nodes;
pub(crate) mod options;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use lc_acme::{Alarm, Authority, Held, Names, Renewal, Store, Stored, certificate_name};
use lc_api::routing::CertificateReport;
use lc_env::{Clock, Random, RealClock, RealRandom};
use lc_gateway::Redirect;
use lc_route::Service;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use self::nodes::Nodes;
use super::options::GatewayOptions;
use crate::Error;

/// Everything that orders need.
pub(super) struct Acme {
    authority: Authority,
    store: Store,
    nodes: Nodes,
    service: String,
    region: String,
    listen: SocketAddr,
    /// The names from `--acme-name` and `--redirect`.
    own_names: Vec<String>,
}

impl Acme {
    /// Checks the options and the files, and sends no request. `None` without `--acme-directory`.
    pub(super) fn open(options: &GatewayOptions) -> Result<Option<Acme>, Error> {
        let acme = &options.acme;
        let (Some(directory), Some(state)) = (&acme.acme_directory, &acme.acme_state) else { return Ok(None) };
        let redirected = options.redirect.as_ref().map(|redirect| redirect_name(redirect, &options.region));
        let authority = Authority::new(directory, acme.acme_authority.as_deref(), &acme.acme_email);
        Ok(Some(Acme {
            own_names: acme.acme_name.iter().cloned().chain(redirected.transpose()?).collect(),
            authority: authority.map_err(|error| Error::Usage(format!("--acme-authority: {error}")))?,
            nodes: Nodes::new(options)?,
            store: Store::open(state).map_err(|error| Error::Usage(format!("--acme-state {error}")))?,
            service: options.service.clone(),
            region: options.region.clone(),
            listen: options.listen,
        }))
    }

    /// Starts the renewals, and returns the file with the key and the chain as soon as it exists. The renewals continue
    /// if this is cancelled.
    pub(super) async fn start(self, declaration: Declaration) -> Result<PathBuf, Error> {
        let names = self.names(&declaration).ok_or_else(|| {
            let name = &self.service;
            Error::Usage(format!("--acme-directory: service {name} has no DNS name; declare it with --name"))
        })?;
        // A gateway that may not report could not even raise the alarm about its failing orders.
        if self.nodes.report(&self.report(None)).await.iter().any(|answer| answer.status == 403) {
            let text = "--acme-directory: --token-file must have NAME:PASSWORD of a user with right:gateway, or the \
                        nodes' full token";
            return Err(Error::Usage(text.to_owned()));
        }
        let found = self.store.certificate().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "the stored certificate is unusable, and will be replaced");
            None
        });
        let (path, (stored, mut changes)) = (self.store.certificate_path(), watch::channel(found));
        tokio::spawn(async move {
            let alarm = watch::Sender::new(None);
            tokio::join!(self.renew(names, &declaration, &stored, &alarm), self.raise(&alarm));
        });
        let has_file = changes.wait_for(Option::is_some).await.is_ok();
        has_file.then_some(path).ok_or_else(|| Error::Asked("the task that orders certificates has failed".to_owned()))
    }

    fn names(&self, declaration: &Declaration) -> Option<Names> {
        names_of(&declaration()?, &self.region, &self.own_names)
    }

    /// Orders a certificate whenever one is due, for ever.
    async fn renew(
        &self,
        mut names: Names,
        declaration: &Declaration,
        stored: &watch::Sender<Option<Stored>>,
        alarm: &AlarmSender,
    ) {
        let (clock, mut renewal) = (RealClock::new(), Renewal::new(RealRandom.u64()));
        let held = |names: &Names| -> Option<Held> {
            stored.borrow().as_ref().map(|stored| stored.held(self.authority.directory(), names))
        };
        loop {
            if renewal.is_due(clock.wall_ms(), held(&names)) {
                tracing::info!(names = names.all().join(" "), "ordering a certificate");
                match self.obtain(&names, &clock).await {
                    Ok(new) => {
                        tracing::info!("obtained a certificate");
                        renewal.succeeded(clock.wall_ms());
                        stored.send_replace(Some(new));
                    }
                    Err(cause) => {
                        tracing::warn!(?cause, "cannot obtain a certificate; the order will be repeated");
                        renewal.failed(clock.wall_ms(), &cause);
                    }
                }
            }
            alarm.send_replace(renewal.alarm(clock.wall_ms(), held(&names)));
            sleep(INTERVAL).await;
            // A service that was deleted may be declared again, so its certificate is kept current.
            names = self.names(declaration).unwrap_or(names);
        }
    }

    async fn obtain(&self, names: &Names, clock: &RealClock) -> Result<Stored, String> {
        let text = |error: lc_acme::Error| error.to_string();
        let mut challenges = Vec::new();
        let attempt = async {
            self.store.check_writable().await.map_err(text)?;
            let ordered = names.with_own(self.store.gateway_number(RealRandom.u64() as u32).await.map_err(text)?);
            let mut order = self.authority.order(&self.store, &ordered).await.map_err(text)?;
            challenges = order.challenges(&ordered).await.map_err(text)?;
            self.nodes.publish(&challenges).await.map_err(|error| error.to_string())?;
            let pem = order.finish().await.map_err(text)?;
            self.store.save_certificate(self.authority.directory(), names, &pem, clock.wall_ms()).await.map_err(text)
        };
        let outcome = timeout(ORDER_LIMIT, attempt).await;
        self.nodes.withdraw(&challenges).await;
        outcome.unwrap_or_else(|_| Err(format!("the order did not finish within {} s", ORDER_LIMIT.as_secs())))
    }

    /// Repeats the current alarm for ever, also during an order. Nodes end an alarm that is not repeated.
    async fn raise(&self, alarm: &AlarmSender) {
        loop {
            sleep(INTERVAL).await;
            let current = alarm.borrow().clone();
            if current.is_some() {
                self.nodes.report(&self.report(current)).await;
            }
        }
    }

    fn report(&self, alarm: Option<Alarm>) -> CertificateReport {
        CertificateReport {
            service: self.service.clone(),
            region: self.region.clone(),
            critical: alarm.as_ref().is_some_and(|alarm| alarm.is_critical),
            problem: alarm.map(|alarm| format!("the gateway at {} {}", self.listen, alarm.text)),
        }
    }
}

type Declaration = Box<dyn Fn() -> Option<Service> + Send + Sync>;
type AlarmSender = watch::Sender<Option<Alarm>>;

/// Other gateways verify the host names of this region's `--gateway` addresses, so the certificate needs those too.
fn names_of(service: &Service, region: &str, own_names: &[String]) -> Option<Names> {
    let addresses = service.gateways.get(region).into_iter().flatten();
    let hosts = addresses.filter_map(|address| certificate_name(address.rsplit_once(':')?.0).ok());
    Some(Names::new(service.dns_name.as_deref()?, hosts.chain(own_names.iter().cloned())))
}

/// The wildcard if `{region}` is the whole first label, and otherwise this region's name.
fn redirect_name(redirect: &Redirect, region: &str) -> Result<String, Error> {
    let name = |label: &str| {
        let origin = redirect.origin(label);
        certificate_name(origin.strip_prefix("https://")?.split(':').next()?).ok()
    };
    let invalid = || Error::Usage("--redirect: with --acme-directory, it must be https:// and a host name".to_owned());
    name("*").or_else(|| name(region)).ok_or_else(invalid)
}

const INTERVAL: Duration = Duration::from_secs(3);
const ORDER_LIMIT: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use lc_route::Service;

    use super::{names_of, redirect_name};

    #[test]
    fn a_redirect_needs_a_wildcard_or_the_name_of_the_region() {
        let name = |url: &str| redirect_name(&url.parse().expect("valid"), "eu").ok();
        assert_eq!(name("https://{region}.shop.test:8443").as_deref(), Some("*.shop.test"));
        assert_eq!(name("https://shop-{region}.example.org").as_deref(), Some("shop-eu.example.org"));
        assert_eq!(name("http://{region}.shop.test"), None);
    }

    #[test]
    fn the_certificate_has_the_host_names_by_which_other_gateways_reach_this_region() {
        let eu = ["gw.eu.test:443", "192.0.2.1:443", "[2001:db8::1]:443"].map(str::to_owned).to_vec();
        let gateways = [("eu".to_owned(), eu), ("us".to_owned(), vec!["gw.us.test:443".to_owned()])].into();
        let mut service = Service { gateways, ..Service::default() };
        assert_eq!(names_of(&service, "eu", &[]), None);
        service.dns_name = Some("shop.test".to_owned());
        let names = names_of(&service, "eu", &["www.test".to_owned()]).expect("named");
        assert_eq!(names.all(), ["gw.eu.test", "shop.test", "www.test"]);
    }
}
