//! `CLIENT TRACKING`, `CACHING`, `TRACKINGINFO` and `GETREDIR`.

use bytes::Bytes;
use lc_core::limits::KEY_BYTES_MAX;

use crate::arguments::{Args, int, is, shown};
use crate::{Error, Host, Reply, Session, TrackingMode, TrackingOptions};

/// The words after `ON` or `OFF`.
#[derive(Default)]
struct Words<'a> {
    redirect: Option<u64>,
    prefixes: Vec<&'a [u8]>,
    broadcast: bool,
    opt_in: bool,
    opt_out: bool,
    no_loop: bool,
}

pub(super) fn run(session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let (switch, rest) = args.split_first().ok_or(Error::Syntax)?;
    let words = Words::parse(rest, host)?;
    if is(switch, "off") {
        session.stop_tracking(host);
        return Ok(Reply::OK);
    }
    if !is(switch, "on") {
        return Err(Error::Syntax);
    }
    let before = session.tracking.as_ref().map(|tracking| &tracking.options);
    let mode = words.mode(before.map(|options| options.mode))?;
    let prefixes = words.prefixes_after(before.map(|options| options.prefixes.clone()).unwrap_or_default())?;
    let all_shards = !session.is_cluster_client(host);
    let options = TrackingOptions { redirect: words.redirect, mode, prefixes, no_loop: words.no_loop, all_shards };
    host.start_tracking(session.id, &options)?;
    session.tracking.get_or_insert_default().options = options;
    Ok(Reply::OK)
}

impl<'a> Words<'a> {
    fn parse(mut args: Args<'a>, host: &dyn Host) -> Result<Words<'a>, Error> {
        let mut words = Words::default();
        while let Some((word, rest)) = args.split_first() {
            args = rest;
            match (word.to_ascii_lowercase().as_slice(), rest.split_first()) {
                (b"bcast", _) => words.broadcast = true,
                (b"optin", _) => words.opt_in = true,
                (b"optout", _) => words.opt_out = true,
                (b"noloop", _) => words.no_loop = true,
                (b"prefix", Some((prefix, rest))) => {
                    words.prefixes.push(prefix);
                    args = rest;
                }
                (b"redirect", Some(_)) if words.redirect.is_some() => {
                    return Err(Error::caller("A client can only redirect to a single other client"));
                }
                (b"redirect", Some((id, rest))) => {
                    let id = u64::try_from(int(id)?).ok().filter(|id| host.invalidations(*id).is_some());
                    words.redirect = Some(id.ok_or(Error::caller(NO_TARGET))?);
                    args = rest;
                }
                _ => return Err(Error::Syntax),
            }
        }
        Ok(words)
    }

    fn mode(&self, before: Option<TrackingMode>) -> Result<TrackingMode, Error> {
        let cannot_switch = |what: &str| {
            Err(Error::caller(format!(
                "You can't switch {what} before disabling tracking for this client, and then re-enabling it with a \
                different mode."
            )))
        };
        if !self.broadcast && !self.prefixes.is_empty() {
            return Err(Error::caller("PREFIX option requires BCAST mode to be enabled"));
        }
        if before.is_some_and(|mode| (mode == TrackingMode::Broadcast) != self.broadcast) {
            return cannot_switch("BCAST mode on/off");
        }
        match (self.broadcast, self.opt_in, self.opt_out, before) {
            (true, false, false, _) => Ok(TrackingMode::Broadcast),
            (true, ..) => Err(Error::caller("OPTIN and OPTOUT are not compatible with BCAST")),
            (_, true, true, _) => Err(Error::caller("You can't specify both OPTIN mode and OPTOUT mode")),
            (_, true, _, Some(TrackingMode::OptOut)) | (_, _, true, Some(TrackingMode::OptIn)) => {
                cannot_switch("OPTIN/OPTOUT mode")
            }
            (_, true, ..) => Ok(TrackingMode::OptIn),
            (_, _, true, _) => Ok(TrackingMode::OptOut),
            _ => Ok(TrackingMode::Reads),
        }
    }

    /// Adds the new prefixes to those that the connection has already.
    fn prefixes_after(&self, mut all: Vec<Bytes>) -> Result<Vec<Bytes>, Error> {
        if all.len() + self.prefixes.len() > PREFIXES_MAX {
            return Err(Error::caller(format!("a connection can track at most {PREFIXES_MAX} prefixes")));
        }
        for (at, prefix) in self.prefixes.iter().enumerate() {
            if prefix.len() > KEY_BYTES_MAX {
                return Err(Error::TooLarge { what: "prefix", bytes: prefix.len(), max: KEY_BYTES_MAX });
            }
            let existing = all.iter().map(|other| ("an existing", other.as_ref()));
            let mut others = existing.chain(self.prefixes[at + 1..].iter().map(|other| ("another provided", *other)));
            if let Some((kind, other)) =
                others.find(|(_, other)| other.starts_with(prefix) || prefix.starts_with(other))
            {
                return Err(Error::caller(format!(
                    "Prefix '{}' overlaps with {kind} prefix '{}'. Prefixes for a single client must not overlap.",
                    shown(prefix),
                    shown(other)
                )));
            }
        }
        all.extend(self.prefixes.iter().map(|prefix| Bytes::copy_from_slice(prefix)));
        if self.broadcast && self.prefixes.is_empty() && !all.contains(&Bytes::new()) {
            all.push(Bytes::new());
        }
        Ok(all)
    }
}

pub(super) fn caching(session: &mut Session, [choice]: [&[u8]; 1]) -> Result<Reply, Error> {
    let tracking = session.tracking.as_mut().ok_or(Error::caller(
        "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
    ))?;
    let (needed, otherwise) = match choice {
        _ if is(choice, "yes") => {
            (TrackingMode::OptIn, "CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
        }
        _ if is(choice, "no") => {
            (TrackingMode::OptOut, "CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
        }
        _ => return Err(Error::Syntax),
    };
    if tracking.options.mode != needed {
        return Err(Error::caller(otherwise));
    }
    tracking.is_exception = true;
    Ok(Reply::OK)
}

/// The id of the redirect target; 0 without one, and -1 while tracking is off.
pub(super) fn redirect(session: &Session) -> Reply {
    Reply::Int(session.tracking.as_ref().map_or(-1, |tracking| tracking.options.redirect.unwrap_or(0) as i64))
}

pub(super) fn info(session: &Session, host: &dyn Host) -> Reply {
    let (mut flags, mut prefixes) = (vec!["off"], Vec::new());
    if let Some(tracking) = &session.tracking {
        let mode = tracking.options.mode;
        let all = [
            ("on", true),
            ("bcast", mode == TrackingMode::Broadcast),
            ("optin", mode == TrackingMode::OptIn),
            ("caching-yes", mode == TrackingMode::OptIn && tracking.is_exception),
            ("optout", mode == TrackingMode::OptOut),
            ("caching-no", mode == TrackingMode::OptOut && tracking.is_exception),
            ("noloop", tracking.options.no_loop),
            ("broken_redirect", host.tracker().is_some_and(|tracker| tracker.is_redirect_broken(session.id))),
        ];
        flags = all.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name).collect();
        prefixes.clone_from(&tracking.options.prefixes);
        prefixes.sort();
    }
    let fields = [
        ("flags", Reply::Set(flags.into_iter().map(Reply::bulk).collect())),
        ("redirect", redirect(session)),
        ("prefixes", Reply::Array(prefixes.into_iter().map(Reply::Bulk).collect())),
    ];
    Reply::fields(fields)
}

const NO_TARGET: &str = "The client ID you want redirect to does not exist";
/// Every changed key is compared with every prefix.
const PREFIXES_MAX: usize = 256;
