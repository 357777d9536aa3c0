use super::{MergeFailure, Version, bytecode, check, run};
use crate::{Limits, Script, Value};

/// Runs a function with this body over two JSON documents.
fn outcome(body: &str) -> Result<String, MergeFailure> {
    let versions = [Version { value: br#"{"n":1}"#, time_ms: 5 }, Version { value: br#"{"n":2}"#, time_ms: 7 }];
    let compiled = bytecode(&format!("return function(key, versions) {body} end"))?;
    run(&compiled, b"carts:1", &versions).map(|value| String::from_utf8(value).expect("text"))
}

#[test]
fn a_function_gets_the_key_and_each_version() {
    let body = "local parts = {key}
        for _, v in ipairs(versions) do table.insert(parts, cjson.decode(v.value).n .. '@' .. v.time_ms) end
        return table.concat(parts, ' ')";
    assert_eq!(outcome(body).as_deref(), Ok("carts:1 1@5 2@7"));
}

#[test]
fn a_run_leaves_nothing_for_the_next() {
    let source = "local runs = 0 return function() runs = runs + 1 string.runs = (string.runs or 0) + 1 \
        return runs .. ' ' .. string.runs end";
    let compiled = bytecode(source).expect("valid");
    for _ in 0..2 {
        assert_eq!(run(&compiled, b"k", &[]).as_deref(), Ok(&b"1 1"[..]));
    }
}

#[test]
fn nothing_that_differs_between_nodes_is_available() {
    for body in [
        "return redis.call('TIME')",
        "return '' .. math.random()",
        "return '' .. os.time()",
        "return tostring({})",
        "return string.format('%*', versions)",
        "return ('%*'):format(type)",
        "return `{versions}`",
        "for _ in pairs({[{}] = 1}) do end return ''",
        "return '' .. gcinfo()",
        "return loadstring('return 1')()",
    ] {
        assert!(matches!(outcome(body), Err(MergeFailure::Raised(_))), "{body}: {:?}", outcome(body));
    }
}

#[test]
fn every_kind_of_endless_work_is_stopped() {
    for body in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "return string.find(string.rep('a', 40), string.rep('a*', 30) .. 'b')",
    ] {
        assert_eq!(outcome(body), Err(MergeFailure::TooLong), "{body}");
    }
    // Garbage counts, or each of these steps could copy a megabyte.
    let copies = "local text = string.rep('x', 1e6) for n = 1, 100 do key = text .. n end return ''";
    // A slow machine reaches the time limit first.
    assert!(matches!(outcome(copies), Err(MergeFailure::TooLarge | MergeFailure::TooLong)));
    assert_eq!(outcome("return string.rep('x', 1e8)"), Err(MergeFailure::TooLarge));
    assert!(matches!(outcome("return cjson.decode(string.rep('[', 100))"), Err(MergeFailure::Raised(_))));
}

#[test]
fn failures_name_their_cause() {
    let text = |body| outcome(body).expect_err("a failure").to_string();
    assert_eq!(text("error('no price')"), "the merge function raised an error: merge:1: no price");
    assert_eq!(text("return 7"), "the merge function did not return a string but a value of type number");
    assert!(text("return (").starts_with("the merge function is invalid: merge:1:"));
    assert!(matches!(check(&bytecode("return 1").expect("Lua")), Err(MergeFailure::Invalid(_))));
}

#[test]
fn a_script_keeps_its_limits_and_settings_across_a_merge() {
    let text =
        b"cjson.encode_number_precision(3) redis.call('GET') for _ = 1, 100000 do end return cjson.encode(1 / 3)";
    let result = crate::run(&Script { text, keys: &[], arguments: &[] }, Limits::default(), &mut |_| {
        assert_eq!(outcome("return cjson.encode(1 / 3)").as_deref(), Ok("0.33333333333333"));
        assert_eq!(outcome("while true do end"), Err(MergeFailure::TooLong));
        Value::Int(1)
    });
    assert!(matches!(&result, Ok(Value::Bulk(text)) if text[..] == b"0.333"[..]), "{result:?}");
}
