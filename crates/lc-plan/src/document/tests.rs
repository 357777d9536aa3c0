use super::{Range, parse};

fn number(text: &str) -> Result<f64, String> {
    let section = parse(text).map_err(|error| error.to_string())?;
    let given = section.number("price", Range::Amount).map_err(|error| error.to_string())?;
    Ok(given.expect("given").value)
}

#[test]
fn a_number_is_the_same_with_a_comma_or_a_point() {
    for text in ["price = 1.5", "Price = 1,5", "PRICE=1,50 # euro, about", "# 1,5\r\nprice = 1,5\r\n"] {
        assert_eq!(number(text), Ok(1.5), "{text}");
    }
    assert_eq!(number("price = 0,023"), Ok(0.023));
    assert_eq!(number("price = 5_000"), Ok(5000.0));
}

#[test]
fn a_number_with_two_meanings_is_refused_with_both() {
    assert_eq!(number("\nprice = 1,500"), Err("line 2: price = 1,500 is ambiguous: write 1.500 or 1500".into()));
    assert_eq!(number("price = 5.000"), Err("line 1: price = 5.000 is ambiguous: write 5 or 5000".into()));
    let inside = number("a = { price = 1,5 }").expect_err("two values");
    assert!(inside.starts_with("line 1: invalid TOML: ") && inside.ends_with("a decimal point, as in 1.5"), "{inside}");
}

#[test]
fn a_wrong_value_is_told_with_its_line_and_what_would_be_right() {
    for (text, why) in [
        ("price = -1", "line 1: price = -1: it must not be negative"),
        ("price = \"1\"", "line 1: price must be a number, without quotes"),
        ("price = 1\nPrice = 2", "line 2: 'price' is already defined in line 1"),
        ("price = inf", "line 1: price = inf: the number is out of range"),
        ("price = nan", "line 1: price = NaN: the number is out of range"),
        ("price = 99999999999999999999", "line 1: price = 99999999999999999999: the number is out of range"),
        ("price = 2026-01-01", "line 1: price must not be a date"),
    ] {
        assert_eq!(number(text), Err(why.to_owned()), "{text}");
    }
    let unknown = parse("[prices]\nwan_per_tb = 1").expect("TOML");
    let prices = unknown.section("prices").expect("a section").expect("there");
    let error = prices.only(&["wan_per_gb", "machine"]).expect_err("unknown").to_string();
    assert_eq!(
        error,
        "line 2: unknown setting 'wan_per_tb' in [prices]; did you mean 'wan_per_gb'?\nknown: wan_per_gb, machine"
    );
}

#[test]
fn sections_whose_names_differ_by_letter_case_are_one() {
    let top = parse("[Regions.US-East]\nusers = 1\n[regions.eu-west]\nusers = 2\n").expect("TOML");
    let regions = top.section("regions").expect("a section").expect("there");
    let names: Vec<&str> = regions.sections().expect("sections").iter().map(|region| region.name.as_str()).collect();
    assert_eq!(names, ["us-east", "eu-west"]);
    let twice = parse("[regions.oslo]\nusers = 1\n[Regions.Oslo]\nusers = 2\n").expect_err("twice").to_string();
    assert_eq!(twice, "line 4: 'users' is already defined in line 2");
}
