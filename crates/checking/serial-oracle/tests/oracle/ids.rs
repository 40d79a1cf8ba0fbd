//! New ids may be renamed, but not merged, alike in the replies and the state.

use crate::common::{System, log, pick};
use node::Rng;
use serde_json::json;
use serial_oracle::Finding;

/// Formats one row for each id.
fn rows(form: &str, ids: &[&str]) -> String {
    ids.iter().map(|id| form.replace("ID", id) + "\n").collect()
}

#[test]
fn new_ids_may_have_gaps_but_may_not_merge() {
    for form in [
        r#"{"id": ID}"#,
        r#"{"room_id": ID}"#,
        r#"{"id": "ord_ID"}"#,
        r#"{"id": ID, "url": "http://web/?note=ID", "number": "INV000ID"}"#,
        r#"<li><a href="/orders/ID">Order ID</a></li>"#,
        r#"<tr data-id="ID"><td>ID</td></tr>"#,
        "order id=ID paid",
        "Order #ID",
    ] {
        let system = System::new(&["", &rows(form, &["1"]), &rows(form, &["1", "2"])])
            .doubling_to(&rows(form, &["1", "2", "3", "4"]));
        system.check(
            &[&rows(form, &["2", "3"]), &rows(form, &["34", "1"])],
            &[&rows(form, &["1", "1"]), &rows(form, &["7", "7"])],
        );
    }

    let rooms = System::new(&["", "$UUID1", "$UUID1\n$UUID2"]);
    rooms.check(&["$UUID3\n$UUID2"], &["$UUID1\n$UUID1"]);
}

#[test]
fn tables_have_ids_too() {
    for [serial, gap] in [
        [" id | a\n----+---\n  1 | x\n(1 row)\n", " id  | a\n-----+---\n 100 | x\n(1 row)\n"],
        ["id\ta\n1\tx\n2\t\n", "id\ta\n5\t\n7\tx\n"],
        ["┌───┐\n│id│a│\n├───┤\n│1│x│\n└───┘", "┌───┐\n│id│a│\n├───┤\n│9│x│\n└───┘"],
    ] {
        System::new(&["", serial]).check(&[gap], &[&gap.replace('x', "y")]);
    }
    System::new(&["", "total 5\n-------\n"]).check(&[], &["total 6\n-------\n"]);
}

#[test]
fn an_id_that_no_run_varies_is_reported_with_the_mask_that_accepts_it() {
    let jobs = |ids| rows(r#"{"job": "x", "worker_id": ID}"#, ids);
    let mut system = System::new(&["", &jobs(&["1"]), &jobs(&["1", "1"])]);
    let case = log(&["", ""], &jobs(&["1", "2"]));

    let Finding::Differs { anomaly, .. } = system.judge(&case) else { panic!("it matches") };
    assert!(anomaly.message.contains(r#"`mask = ["state.worker_id"]`"#), "{}", anomaly.message);

    system.requests.mask.push("state.worker_id".into());
    assert_eq!(system.judge(&case), Finding::Matches);
}

#[test]
fn the_names_of_tables_and_references_do_not_matter() {
    const NAMES: [&str; 8] =
        ["owner", "owners", "users", "people", "categories", "task", "tasks", "zq"];

    for seed in 0..200 {
        let rng = &mut Rng::new(seed);
        let [parents, children, reference] = [0; 3].map(|_| pick(rng, &NAMES));
        let children = if children == parents { "rows" } else { children };

        // Each child is an id and that of its parent.
        let state = |parent_ids: &[u64], child_ids: &[[u64; 2]]| {
            let parent = |id: &u64| json!({"id": id, "name": if *id < 3 { *id } else { 0 }});
            let child =
                |[id, parent]: &[u64; 2]| json!({"id": id, format!("{reference}_id"): parent});
            let parent_rows = Vec::from_iter(parent_ids.iter().map(parent));
            json!({parents: parent_rows, children: Vec::from_iter(child_ids.iter().map(child))})
                .to_string()
        };
        let initial = state(&[1, 2], &[]);

        // The request adds a child to an old parent.
        System::new(&[&initial, &state(&[1, 2], &[[1, 1]])])
            .doubling_to(&state(&[1, 2], &[[1, 1], [2, 1]]))
            .check(
                &[&state(&[1, 2], &[[2, 1]])],
                &[[1, 2], [2, 2], [1, 7]]
                    .map(|child| state(&[1, 2], &[child]))
                    .each_ref()
                    .map(String::as_str),
            );

        // It adds the parent too.
        System::new(&[&initial, &state(&[1, 2, 3], &[[1, 3]])])
            .doubling_to(&state(&[1, 2, 3, 4], &[[1, 3], [2, 4]]))
            .check(
                &[&state(&[1, 2, 5], &[[1, 5]]), &state(&[1, 2, 4], &[[2, 4]])],
                &[[1, 3], [1, 2], [2, 6]]
                    .map(|child| state(&[1, 2, 5], &[child]))
                    .each_ref()
                    .map(String::as_str),
            );
    }
}

#[test]
fn ids_of_the_initial_state_are_exact_in_their_table() {
    let card = |column| format!(r#"[{{"id": 1, "column_id": {column}}}]"#);
    System::new(&[&card("1"), &card("2")]).check(&[], &[&card("1"), &card("null")]);

    let tables = |note| format!(r#"[{{"id": 1}}, {{"id": 2}}] [{note}]"#);
    System::new(&[&tables(""), &tables(r#"{"id": 1}"#)]).check(&[&tables(r#"{"id": 2}"#)], &[]);

    let owned = |note| format!(r#"{{"users": [{{"id": 1}}, {{"id": 2}}], "notes": [{note}]}}"#);
    System::new(&[&owned(""), &owned(r#"{"user_id": 1}"#)])
        .check(&[], &[&owned(r#"{"user_id": 2}"#)]);
}

#[test]
fn a_count_does_not_follow_the_ids() {
    let item = System::new(&["", r#"{"id": 1, "quantity": 1}"#]);
    item.check(&[], &[r#"{"id": 2, "quantity": 2}"#]);

    let page = System::new(&["<p>0 orders</p>", "<p>1 orders</p>\n/orders/1"])
        .doubling_to("<p>2 orders</p>\n/orders/1\n/orders/2");
    page.check(&["<p>1 orders</p>\n/orders/2"], &["<p>2 orders</p>\n/orders/2"]);

    System::new(&["last_id=0", "last_id=1", "last_id=2"]).check(&[], &["last_id=1"]);
}

#[test]
fn a_reply_has_the_id_of_its_row() {
    for [first, second, other] in [["1", "2", "3"], ["$UUID1", "$UUID2", "$UUID3"]] {
        for form in [r#"{"id": "ID"}"#, r#"{"result": "ID"}"#, "ID", "-> /orders/ID"] {
            let reply = |id: &str| form.replace("ID", id);
            let state = |ids: &[&str]| {
                let rows: Vec<_> = ids.iter().map(|id| format!(r#"{{"id": "{id}"}}"#)).collect();
                format!(r#"{{"orders": [{}]}}"#, rows.join(", "))
            };
            let system = System::new(&[&state(&[]), &state(&[first]), &state(&[first, second])])
                .replying(&[&reply(first), &reply(second)]);
            let accepts = |[one, two]: [&str; 2]| {
                system.accepts(&[&reply(one), &reply(two)], &state(&[second, other]))
            };

            assert!(accepts([other, second]), "{form} {first}");
            assert!(!accepts([other, other]), "{form} {first}");
            assert!(!system.accepts(&[&reply(other)], &state(&[second])), "{form} {first}");
        }
    }
}

#[test]
fn a_repeat_with_the_same_key_gets_the_same_id() {
    let system = System::new(&["0", "1"]).replying(&[r#"{"id": "$UUID1"}"#]);
    assert!(system.accepts(&[r#"{"id": "$UUID2"}"#; 2], "1"));
    assert!(!system.accepts(&[r#"{"id": "$UUID1"}"#, r#"{"id": "$UUID2"}"#], "1"));
}

#[test]
fn any_consistent_renaming_matches_and_a_dangling_reference_does_not() {
    let state = |orders: &[u64], items: &[u64], owners: &[u64], names: u64| {
        let order = |(row, id)| format!(r#"{{"id": {id}, "by": "u{}", "at": $NOW}}"#, row % names);
        let item = |(id, owner)| format!(r#"{{"id": {id}, "order_id": {owner}}}"#);
        let orders: Vec<String> = (0_u64..).zip(orders).map(order).collect();
        let items: Vec<String> = items.iter().zip(owners).map(item).collect();
        format!(r#"{{"orders": [{}], "items": [{}]}}"#, orders.join(","), items.join(","))
    };
    let draw = |rng: &mut Rng| {
        let mut free: Vec<u64> = (1..6).collect();
        [0; 3].map(|_| free.remove(rng.below(free.len() as u64) as usize))
    };

    for seed in 0..200 {
        let rng = &mut Rng::new(seed);
        let names = 1 + rng.below(3);
        let orders = draw(rng);
        let items = draw(rng);

        let serial = state(&[1, 2, 3], &[1, 2, 3], &[1, 2, 3], names);
        System::new(&[&state(&[], &[], &[], names), &serial]).check(
            &[&state(&orders, &items, &orders, names)],
            &[&state(&orders, &items, &[orders[0], orders[1], 9], names)],
        );
    }
}

#[test]
fn a_token_with_dashes_is_one_id() {
    let [first, second] = [r#"{"id": "$CODE1-x$CODE1"}"#, r#"{"id": "$CODE2-x$CODE2"}"#];
    let other = r#"{"id": "$CODE3xx$CODE3"}"#;
    let system = System::new(&["", first, &[first, second].concat()]).replying(&[first, second]);

    assert!(system.accepts(&[other, first], &[first, other].concat()));
    assert!(!system.accepts(&[other, other], &[other, other].concat()));
    assert!(!system.accepts(&[other], first));
}

#[test]
fn a_plain_number_follows_the_row_with_which_it_advances() {
    let order = |id| format!(r#"{{"id": {id}, "items": [{{"order": {id}}}]}}"#);
    let system = System::new(&["", &order(1)])
        .doubling_to(&(order(1) + &order(2)))
        .replying(&["-> /orders/1", "-> /orders/2"]);

    assert!(system.accepts(&["-> /orders/2"], &order(2)));
    assert!(!system.accepts(&["-> /orders/1"], &order(2)));
}

#[test]
fn a_reference_of_an_old_row_needs_a_gap_elsewhere() {
    System::new(&["status_id=1", "status_id=3"]).check(&[], &["status_id=2", "status_id=4"]);

    let paid = System::new(&["last_id=0", "last_id=1\npayment id=1"]);
    paid.check(&["last_id=2\npayment id=2"], &[]);
}

#[test]
fn a_token_may_repeat_only_if_it_does_in_a_run_without_pauses() {
    let [one, other] = ["1", "2"].map(|n| format!(r#"{{"etag": "$CODE{n}$CODE{n}"}}"#));
    let mut system = System::new(&["", &one, &format!("{one}{other}")]);
    let repeated = one.repeat(2);
    system.check(&[], &[&repeated]);

    system.hasty_state = Some(repeated.clone());
    system.check(&[&repeated], &[]);
}

#[test]
fn a_number_without_evidence_gets_its_mask() {
    let booked =
        |id| format!(r#"{{"bookings": [{{"id": {id}}}], "events": [{{"booking": {id}}}]}}"#);
    let system = System::new(&[r#"{"bookings": [], "events": []}"#, &booked(1)]);

    let Finding::Differs { anomaly, .. } = system.judge(&log(&[""], &booked(2))) else {
        panic!("the number may be a quantity");
    };
    assert!(anomaly.message.contains("mask = [\"state.events"), "{}", anomaly.message);
}
