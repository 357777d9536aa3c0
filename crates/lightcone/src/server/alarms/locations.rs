//! Puts regions with well-known names on the console's map, if their nodes configure no coordinates.
//!
//! These locations are only displayed. The catalogue does not get them, because a name does not prove where a machine
//! is, and the catalogue refuses dials by its regions' distances.

use std::collections::BTreeMap;

use lc_plan::Place;
use serde_json::{Value, json};

/// Adds the missing coordinates and speed-of-light round trips to a response of `GET /v1/overview`.
pub fn add_known(overview: &mut Value) {
    let mut places = BTreeMap::new();
    for region in overview["regions"].as_array_mut().into_iter().flatten() {
        let name = region["name"].as_str().unwrap_or_default().to_owned();
        let coordinates = region["latitude"].as_f64().zip(region["longitude"].as_f64());
        let known = || Place::of_region(&name).ok().map(|place| (place.latitude, place.longitude));
        if let Some((latitude, longitude)) = coordinates.or_else(known) {
            (region["latitude"], region["longitude"]) = (json!(latitude), json!(longitude));
            places.insert(name.clone(), Place { region: name, measured_at: String::new(), latitude, longitude });
        }
    }
    for link in overview["links"].as_array_mut().into_iter().flatten().filter(|link| link["floor_ms"].is_null()) {
        let place = |end: &str| places.get(link[end].as_str()?);
        link["floor_ms"] = json!(place("from").zip(place("to")).map(|(from, to)| from.floor_ms(to)));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn only_a_known_region_without_coordinates_gets_some() {
        let region = |name: &str, at: Option<f64>| json!({ "name": name, "latitude": at, "longitude": at });
        let link = |to: &str| json!({ "from": "eu-west-2", "to": to, "floor_ms": null });
        let mut overview = json!({
            "regions": [region("eu-west-2", None), region("us-east", Some(1.0)), region("cellar", None)],
            "links": [link("us-east"), link("cellar")],
        });
        super::add_known(&mut overview);
        assert_eq!([0, 1, 2].map(|at| overview["regions"][at]["latitude"].as_f64()), [Some(51.5), Some(1.0), None]);
        assert_eq!([0, 1].map(|at| overview["links"][at]["floor_ms"].as_f64().map(f64::round)), [Some(56.0), None]);
    }
}
