//! The declaration of a gateway's service, for tasks beside the gateway.

use lc_route::Service;

use crate::Gateway;

impl Gateway {
    /// A function that returns the service as the gateway sees it at that moment, or `None` after its deletion.
    pub fn declaration(&self) -> Box<dyn Fn() -> Option<Service> + Send + Sync> {
        let proxy = self.proxy.clone();
        Box::new(move || proxy.cluster.view().map.services.get(&proxy.settings.service).cloned())
    }
}
