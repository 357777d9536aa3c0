use crate::{EXAMPLE, Plan, forecast};

#[test]
fn the_recommendation_comes_first_and_every_row_has_all_its_cells() {
    let page = forecast(&Plan::parse(EXAMPLE).expect("right")).page();
    let titles: Vec<&str> = page.iter().map(|section| section.title.as_str()).collect();
    assert_eq!(titles[..2], ["Recommended", "Your requirements"]);
    for section in &page {
        assert!(section.rows.iter().all(|row| row.len() == section.headings.len()), "{}", section.title);
    }
    let commands = &page[0].notes;
    assert_eq!(commands[0], "lightcone table create carts --preset crdt");
    assert_eq!(commands[3], "lightcone table create invoices --preset crdt --placement eu-north,eu-west");
}

#[test]
fn one_region_has_no_quorums_and_no_distances() {
    let page = forecast(&Plan::parse("[regions.us-east]\nusers = 1000\n").expect("right")).page();
    assert!(page.iter().all(|section| !section.title.starts_with("Quorums") && section.title != "Round trips"));
}

/// Half a plan is what an interrupted copy leaves, and a line less what somebody tries next.
#[test]
fn any_part_of_a_plan_is_answered_or_refused() {
    let (mut answered, mut refused) = (0, 0);
    let without = |line: usize| {
        let others = EXAMPLE.lines().enumerate().filter(|(at, _)| *at != line);
        others.map(|(_, text)| format!("{text}\n")).collect::<String>()
    };
    let beginnings = (0..EXAMPLE.len()).step_by(29).map(|end| EXAMPLE[..end].to_owned());
    for text in beginnings.chain((0..EXAMPLE.lines().count()).map(without)) {
        match Plan::parse(&text) {
            Ok(plan) => answered += usize::from(!forecast(&plan).page().is_empty()),
            Err(error) => refused += usize::from(!error.to_string().is_empty()),
        }
    }
    assert!(answered > 50 && refused > 50, "{answered} answered, {refused} refused");
}
