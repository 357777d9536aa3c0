//! Finds the place of an IP address in a MaxMind DB file, and reloads the file when it changes.

pub(crate) mod sample;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use lc_route::Location;
use maxminddb::{LookupResult, PathElement, Reader, WithinOptions};
use parking_lot::{Mutex, RwLock};

use crate::Error;

/// What a geo database knows about an address.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Place {
    /// The coordinates, or the middle of the continent if the database has only countries.
    pub location: Option<Location>,
    /// The ISO 3166 code.
    pub country: Option<String>,
}

/// A geo database in memory.
pub struct GeoDatabase {
    path: PathBuf,
    reader: RwLock<Arc<Reader<Vec<u8>>>>,
    /// The version of the file at the last attempt to load it.
    version: Mutex<Option<FileVersion>>,
    is_outdated: AtomicBool,
}

/// The modification time and the size. A city database is too large to compare by content.
type FileVersion = (SystemTime, u64);

impl GeoDatabase {
    /// Reads the whole file.
    ///
    /// # Errors
    /// The file is missing, or it is not a complete MaxMind DB.
    pub fn open(path: &Path) -> Result<GeoDatabase, Error> {
        let version = Mutex::new(version_of(path));
        let reader = RwLock::new(Arc::new(read(path)?));
        Ok(GeoDatabase { path: path.to_owned(), reader, version, is_outdated: AtomicBool::new(false) })
    }

    /// Looks an address up. A missing or damaged record gives an empty place.
    pub fn locate(&self, address: IpAddr) -> Place {
        let reader = self.reader.read().clone();
        reader.lookup(address.to_canonical()).map(|record| place_of(&record)).unwrap_or_default()
    }

    /// Logs a warning if the file locates nobody, as a database of autonomous systems does. Returns whether it did.
    pub fn warn_if_without_places(&self) -> bool {
        let reader = self.reader.read().clone();
        let networks = reader.networks(WithinOptions::default()).into_iter().flatten();
        let mut places = networks.map_while(Result::ok).take(SAMPLED_NETWORKS).map(|record| place_of(&record));
        let is_without = places.all(|place| place.location.is_none());
        if is_without {
            tracing::warn!(
                path = %self.path.display(),
                "the geo database has neither coordinates nor continents, so DNS answers cannot depend on distance; \
                 use a city or country database"
            );
        }
        is_without
    }

    /// Loads the file again if it has changed, and returns whether it did. Blocks while it reads.
    ///
    /// # Errors
    /// The changed file cannot be loaded. The previous content stays in use, and the error is returned only once.
    pub fn reload(&self) -> Result<bool, Error> {
        let current = version_of(&self.path);
        if std::mem::replace(&mut *self.version.lock(), current) == current {
            return Ok(false);
        }
        let loaded = read(&self.path);
        self.is_outdated.store(loaded.is_err(), Ordering::Relaxed);
        let reader = Arc::new(loaded?);
        // The previous content is freed after the lock is released.
        let _previous = std::mem::replace(&mut *self.reader.write(), reader);
        self.warn_if_without_places();
        Ok(true)
    }

    /// True while the file cannot be loaded, and an earlier version is in use.
    pub fn is_outdated(&self) -> bool {
        self.is_outdated.load(Ordering::Relaxed)
    }
}

fn place_of(record: &LookupResult<'_, Vec<u8>>) -> Place {
    // MaxMind and DB-IP nest their fields. Many free files have them at the top.
    let text = |outer, inner, flat| -> Option<&str> {
        let nested = record.decode_path(&[PathElement::Key(outer), PathElement::Key(inner)]).ok().flatten();
        nested.or_else(|| record.decode_path(&[PathElement::Key(flat)]).ok().flatten())
    };
    let degrees = |name| -> Option<f64> {
        let nested = record.decode_path(&[PathElement::Key("location"), PathElement::Key(name)]).ok().flatten();
        nested.or_else(|| record.decode_path(&[PathElement::Key(name)]).ok().flatten())
    };
    let coordinates = degrees("latitude").zip(degrees("longitude"));
    let coordinates = coordinates.or_else(|| continent(text("continent", "code", "continent_code")?));
    Place {
        location: coordinates.map(|(latitude, longitude)| Location { latitude, longitude }),
        country: text("country", "iso_code", "country_code").map(str::to_owned),
    }
}

fn read(path: &Path) -> Result<Reader<Vec<u8>>, Error> {
    Reader::open_readfile(path).map_err(|error| Error::GeoDatabase { path: path.to_owned(), reason: error.to_string() })
}

fn version_of(path: &Path) -> Option<FileVersion> {
    let metadata = path.metadata().ok()?;
    Some((metadata.modified().ok()?, metadata.len()))
}

/// A point near the middle of a continent's population.
fn continent(code: &str) -> Option<(f64, f64)> {
    match code {
        "AF" => Some((5.0, 20.0)),
        "AS" => Some((27.0, 100.0)),
        "EU" => Some((50.0, 12.0)),
        "NA" => Some((37.0, -92.0)),
        "OC" => Some((-32.0, 149.0)),
        "SA" => Some((-15.0, -56.0)),
        _ => None,
    }
}

/// A database of places has one among its first networks.
const SAMPLED_NETWORKS: usize = 1000;

#[cfg(test)]
mod tests {
    use std::fs;

    use super::sample::{Value, database, sample_database};
    use super::{GeoDatabase, Place};

    fn locate(geo: &GeoDatabase, address: &str) -> (Option<i32>, Option<String>) {
        let Place { location, country } = geo.locate(address.parse().expect("an address"));
        (location.map(|location| location.longitude as i32), country)
    }

    fn open(bytes: &[u8]) -> (tempfile::NamedTempFile, GeoDatabase) {
        let file = tempfile::NamedTempFile::new().expect("a file");
        fs::write(&file, bytes).expect("written");
        let geo = GeoDatabase::open(file.path()).expect("a database");
        (file, geo)
    }

    #[test]
    fn addresses_of_both_families_are_located() {
        let (_file, geo) = open(&sample_database());
        let tokyo = (Some(139), Some("JP".to_owned()));
        for address in ["203.0.113.9", "::ffff:203.0.113.9", "2001:db8:3::1"] {
            assert_eq!(locate(&geo, address), tokyo, "{address}");
        }
        assert_eq!(locate(&geo, "10.0.0.1"), (None, None));
    }

    #[test]
    fn a_flat_country_database_gives_the_continent() {
        let record = Value::Map(vec![("country_code", Value::Text("BR")), ("continent_code", Value::Text("SA"))]);
        let (_file, geo) = open(&database(&[("10.0.0.0/8", record)]));
        assert_eq!(locate(&geo, "10.1.2.3"), (Some(-56), Some("BR".to_owned())));
    }

    #[test]
    fn a_database_of_autonomous_systems_causes_a_warning() {
        let record = Value::Map(vec![("autonomous_system_number", Value::Uint32(64_496))]);
        assert!(open(&database(&[("10.0.0.0/8", record)])).1.warn_if_without_places());
        assert!(!open(&sample_database()).1.warn_if_without_places());
    }

    #[test]
    fn a_damaged_file_does_not_replace_the_loaded_one() {
        let whole = sample_database();
        let (file, geo) = open(&whole);
        assert!(!geo.reload().expect("unchanged"));
        fs::write(&file, &whole[..whole.len() / 2]).expect("written");
        assert!(geo.reload().is_err() && geo.is_outdated());
        assert_eq!(locate(&geo, "203.0.113.9").0, Some(139));
        fs::write(&file, database(&[("10.0.0.0/8", Value::Map(Vec::new()))])).expect("written");
        assert!(geo.reload().expect("valid") && !geo.is_outdated());
        assert_eq!(locate(&geo, "203.0.113.9").0, None);
    }

    #[test]
    fn damaged_bytes_cause_no_panic() {
        let whole = sample_database();
        let (file, _) = open(&whole);
        for at in (0..whole.len()).step_by(7) {
            let mut bytes = whole.clone();
            bytes[at] ^= 0xa5;
            fs::write(&file, bytes).expect("written");
            if let Ok(geo) = GeoDatabase::open(file.path()) {
                locate(&geo, "203.0.113.9");
            }
        }
    }
}
