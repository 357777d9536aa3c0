//! The ACME protocol: the account, an order, its challenges and its certificate.

use std::path::Path;
use std::time::Duration;

use instant_acme::{
    Account, AuthorizationStatus, ChallengeStatus, ChallengeType, Identifier, NewAccount, NewOrder, OrderStatus,
    RetryPolicy,
};

use crate::https::Https;
use crate::{DirectoryUrl, Error, Names, Store};

/// A certificate authority.
pub struct Authority {
    directory: String,
    contacts: Vec<String>,
    https: Https,
}

/// An order whose challenges the authority has not checked yet.
pub struct Order(instant_acme::Order);

/// The TXT record `_acme-challenge.DOMAIN` must have this value while the authority checks an order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Challenge {
    /// The service's name, or a name below it.
    pub domain: String,
    /// A digest in base64url.
    pub value: String,
}

impl Authority {
    /// Sends no request. `trusted` has the CAs of the authority's HTTPS server, if they are not the system's.
    ///
    /// # Errors
    /// No CA certificate can be loaded.
    pub fn new(directory: &DirectoryUrl, trusted: Option<&Path>, emails: &[String]) -> Result<Authority, Error> {
        let contacts = emails.iter().map(|email| format!("mailto:{email}")).collect();
        Ok(Authority { directory: directory.to_string(), contacts, https: Https::new(directory, trusted)? })
    }

    /// The URL of the directory.
    pub fn directory(&self) -> &str {
        &self.directory
    }

    /// Places an order, and creates an account first if the authority knows none. Safe to cancel.
    ///
    /// # Errors
    /// The authority is unreachable or refuses, or the account cannot be stored.
    pub async fn order(&self, store: &Store, names: &Names) -> Result<Order, Error> {
        let identifiers: Vec<Identifier> = names.all().iter().cloned().map(Identifier::Dns).collect();
        let wanted = NewOrder::new(&identifiers);
        if let Some(credentials) = store.account(&self.directory).await? {
            let account =
                Account::builder_with_http(Box::new(self.https.clone())).from_credentials(credentials).await?;
            match account.new_order(&wanted).await {
                Err(instant_acme::Error::Api(problem)) if problem.r#type.as_deref() == Some(UNKNOWN_ACCOUNT) => {}
                placed => return Ok(Order(placed?)),
            }
        }
        let contact: Vec<&str> = self.contacts.iter().map(String::as_str).collect();
        let new = NewAccount { contact: &contact, terms_of_service_agreed: true, only_return_existing: false };
        let builder = Account::builder_with_http(Box::new(self.https.clone()));
        let (account, credentials) = builder.create(&new, self.directory.clone(), None).await?;
        store.save_account(&credentials).await?;
        Ok(Order(account.new_order(&wanted).await?))
    }
}

impl Order {
    /// The records to publish. Names that the authority has validated recently need none. Safe to cancel.
    ///
    /// # Errors
    /// The authority is unreachable, or offers no DNS challenge.
    pub async fn challenges(&mut self, names: &Names) -> Result<Vec<Challenge>, Error> {
        let (mut challenges, mut authorizations) = (Vec::new(), self.0.authorizations());
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            if authorization.status == AuthorizationStatus::Valid {
                continue;
            }
            let name = authorization.identifier().to_string();
            let Some(challenge) = authorization.challenge(ChallengeType::Dns01) else {
                return Err(Error(format!("the certificate authority offers no DNS challenge for {name}")));
            };
            let domain = names.challenge_domain(&name).to_owned();
            challenges.push(Challenge { domain, value: challenge.key_authorization().dns_value() });
        }
        Ok(challenges)
    }

    /// Lets the authority check the published records. Returns a new key and its certificate chain, as PEM. Cancelling
    /// loses the certificate.
    ///
    /// # Errors
    /// The authority is unreachable, does not find a record, or refuses.
    pub async fn finish(mut self) -> Result<String, Error> {
        let mut authorizations = self.0.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            if authorization.status == AuthorizationStatus::Pending
                && let Some(mut challenge) = authorization.challenge(ChallengeType::Dns01)
                && challenge.status == ChallengeStatus::Pending
            {
                challenge.set_ready().await?;
            }
        }
        if self.0.poll_ready(&POLLING).await? != OrderStatus::Ready {
            return Err(self.refusal().await?);
        }
        let key = self.0.finalize().await?;
        let chain = self.0.poll_certificate(&POLLING).await?;
        Ok(format!("{}\n{chain}", key.trim_end()))
    }

    /// An invalid order has its cause in one of its challenges.
    async fn refusal(&mut self) -> Result<Error, instant_acme::Error> {
        let mut authorizations = self.0.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            let state = authorization.refresh().await?;
            if let Some(problem) = state.challenges.iter().find_map(|challenge| challenge.error.as_ref()) {
                return Ok(Error(format!("the certificate authority refused {}: {problem}", state.identifier())));
            }
        }
        Ok(Error("the certificate authority refused the order without a reason".to_owned()))
    }
}

const UNKNOWN_ACCOUNT: &str = "urn:ietf:params:acme:error:accountDoesNotExist";
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(120));
