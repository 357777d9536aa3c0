use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use lc_net::Authority;

use super::Store;
use crate::Names;

const URL: &str = "https://ca.test/dir";
const NOW_MS: u64 = 1_800_000_000_000;

/// A key and a certificate, each as PEM.
fn issued() -> (String, String) {
    let authority = Authority::generate("test").expect("generated");
    (authority.key_pem(), authority.certificate_pem())
}

#[tokio::test]
async fn a_certificate_survives_a_restart_and_stays_private() {
    let (parent, names, (key, chain)) = (tempfile::tempdir().expect("made"), Names::new("shop.test", []), issued());
    let directory = parent.path().join("acme");
    let store = Store::open(&directory).expect("opened");
    assert!(store.certificate().await.expect("read").is_none());
    store.check_writable().await.expect("writable");
    store.save_certificate(URL, &names, &format!("{key}{chain}"), NOW_MS).await.expect("saved");
    assert!(Store::open(&directory).is_err_and(|error| error.to_string().contains("in use")));
    let path = store.certificate_path();
    let modes = [&directory, &path].map(|path| path.metadata().expect("there").permissions().mode() & 0o777);
    assert_eq!(modes, [0o700, 0o600]);
    drop(store);

    let stored = Store::open(&directory).expect("opened").certificate().await.expect("read").expect("there");
    assert!(stored.held(URL, &names).is_current);
    assert!(!stored.held("https://other.test/dir", &names).is_current);
    assert!(!stored.held(URL, &Names::new("shop.test", ["*.shop.test".to_owned()])).is_current);

    fs::set_permissions(&path, Permissions::from_mode(0o640)).expect("changed");
    assert!(Store::open(&directory).is_err_and(|error| error.to_string().contains("chmod 600")));
}

#[tokio::test]
async fn an_unusable_certificate_leaves_the_old_one_in_place() {
    let (directory, names, (key, chain)) = (tempfile::tempdir().expect("made"), Names::new("shop.test", []), issued());
    let (store, pem) = (Store::open(directory.path()).expect("opened"), format!("{key}{chain}"));
    let stored = store.save_certificate(URL, &names, &pem, NOW_MS).await.expect("saved");
    let before = fs::read(store.certificate_path()).expect("read");
    let (other_key, other_chain) = issued();
    let after_end_ms = stored.held(URL, &names).validity.ends_ms + 1;
    let unusable = [
        (format!("{key}<html>"), NOW_MS),
        (format!("{key}{other_chain}"), NOW_MS),
        (format!("{other_key}{other_chain}"), after_end_ms),
    ];
    for (pem, now_ms) in unusable {
        assert!(store.save_certificate(URL, &names, &pem, now_ms).await.is_err());
        assert_eq!(fs::read(store.certificate_path()).expect("read"), before);
    }
}
