//! Geo searches find exactly the members that a comparison of all distances finds.

use lc_db::Reply;
use lc_db::testing::Replica;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, Strategy, prop_oneof, proptest};

/// Often near the date line or a pole.
fn point() -> impl Strategy<Value = (f64, f64)> {
    let longitude = prop_oneof![-180.0..=180.0, 179.0..=180.0, -180.0..-179.0, 180.0..=180.0];
    (longitude, prop_oneof![-85.0..85.0, 84.0..85.05, -1.0..1.0])
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn a_search_misses_no_member(points in vec(point(), 60), powers in vec(3.0..7.5f64, 8)) {
        let mut replica = Replica::new(1);
        for (at, (longitude, latitude)) in points.iter().enumerate() {
            replica.run(&format!("GEOADD g {longitude} {latitude} {at}"));
        }
        for (centre, radius) in powers.into_iter().map(|power| 10f64.powf(power)).enumerate() {
            let distances = (0..points.len()).map(|at| replica.run(&format!("GEODIST g {centre} {at}")));
            let within = distances.filter(|distance| distance.parse::<f64>().unwrap() <= radius).count();
            let (centre, radius) = (centre.to_string(), radius.to_string());
            let words = ["GEOSEARCH", "g", "FROMMEMBER", &centre, "BYRADIUS", &radius, "m"].map(str::as_bytes);
            let Reply::Array(found) = replica.reply(&words) else { panic!("the search failed") };
            assert_eq!(found.len(), within);
        }
    }
}
