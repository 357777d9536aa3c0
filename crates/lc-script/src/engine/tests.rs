use std::time::Duration;

use super::{Failure, Script, check, run};
use crate::{Limits, Value, only_reads, use_clock};

/// Runs a script; `redis.call` answers with what it was asked.
fn outcome(text: &str, arguments: &[&[u8]]) -> Result<Value, Failure> {
    let script = Script { text: text.as_bytes(), keys: &[b"k1", b"k2"], arguments };
    run(&script, Limits::default(), &mut |words| match words[0] {
        b"FAIL" => Value::Error(b"WRONGTYPE no".to_vec()),
        b"OK" => Value::Status(b"OK".to_vec()),
        b"NIL" => Value::Nil,
        b"INT" => Value::Int(7),
        _ => Value::Array(words.iter().map(|word| Value::Bulk(word.to_vec())).collect()),
    })
}

/// Uses the thread's processor time, as a node does, so other load on the machine does not count.
fn with_a_clock() {
    use_clock(lc_env::thread_time);
}

/// The value as Redis' client shows it.
fn shown(value: &Value) -> String {
    match value {
        Value::Nil => "nil".to_owned(),
        Value::Int(number) => number.to_string(),
        Value::Bulk(text) => format!("\"{}\"", text.escape_ascii()),
        Value::Status(word) => String::from_utf8_lossy(word).into_owned(),
        Value::Error(text) => format!("-{}", String::from_utf8_lossy(text)),
        Value::Bool(yes) => yes.to_string(),
        Value::Double(number) => format!("{number:?}"),
        Value::Map(pairs) => pairs.iter().map(|(key, value)| format!("{}={}", shown(key), shown(value))).collect(),
        Value::Array(items) | Value::Set(items) => {
            format!("[{}]", items.iter().map(shown).collect::<Vec<_>>().join(" "))
        }
    }
}

fn answer(text: &str) -> String {
    match outcome(text, &[b"a1", b"2"]) {
        Ok(value) => shown(&value),
        Err(Failure::Raised(text)) => format!("!{}", String::from_utf8_lossy(&text)),
        Err(other) => format!("{other:?}"),
    }
}

#[test]
fn values_are_converted_as_in_redis() {
    for (text, expected) in [
        ("return 3.99", "3"),
        ("return -3.99", "-3"),
        ("return 'a'", "\"a\""),
        ("return true", "1"),
        ("return false", "nil"),
        ("return nil", "nil"),
        ("return {1, 2, nil, 4}", "[1 2]"),
        ("return {}", "[]"),
        ("return {ok = 'FINE'}", "FINE"),
        ("return redis.status_reply('FINE')", "FINE"),
        ("return {err = 'MINE no'}", "-MINE no"),
        ("return redis.error_reply('MINE no')", "-MINE no"),
        ("return redis.error_reply('-MINE no')", "-MINE no"),
        ("return redis.error_reply('no')", "-ERR no"),
        ("return {KEYS[1], KEYS[2], KEYS[3], ARGV[1]}", "[\"k1\" \"k2\"]"),
        ("return #KEYS + #ARGV", "4"),
        ("return ARGV[2] + 1", "3"),
        (
            "return redis.call('ECHO', 0.1, 5, 1e20, -1.5)",
            "[\"ECHO\" \"0.10000000000000001\" \"5\" \"1e+20\" \"-1.5\"]",
        ),
        ("return redis.call('NIL') == false", "1"),
        ("return redis.call('INT') + 1", "8"),
        ("return redis.call('OK')['ok']", "\"OK\""),
        ("return redis.call('OK')", "OK"),
        ("return redis.sha1hex('')", "\"da39a3ee5e6b4b0d3255bfef95601890afd80709\""),
        ("return string.format('%d %s', 5, 'x')", "\"5 x\""),
        ("local t = {3, 1, 2} table.sort(t) return table.concat(t, ',')", "\"1,2,3\""),
        ("return {unpack({1, 2, 3}, 2)}", "[2 3]"),
        ("return select('#', unpack(ARGV))", "2"),
        ("return tonumber('0x10')", "16"),
    ] {
        assert_eq!(answer(text), expected, "{text}");
    }
}

#[test]
fn errors_end_a_script_unless_it_catches_them() {
    for (text, expected) in [
        ("return redis.call('FAIL')", "!WRONGTYPE no"),
        ("return redis.pcall('FAIL')", "-WRONGTYPE no"),
        ("return redis.pcall('FAIL').err", "\"WRONGTYPE no\""),
        ("local ok, why = pcall(redis.call, 'FAIL') return {tostring(ok), why}", "[\"false\" \"WRONGTYPE no\"]"),
        ("error('mine')", "!ERR user_script:1: mine"),
        ("error({err = 'MINE no'})", "!MINE no"),
        ("redis.call('ECHO', {})", "!ERR Lua redis lib command arguments must be strings or integers"),
        ("redis.call()", "!ERR Please specify at least one argument for this redis.call() call"),
    ] {
        assert_eq!(answer(text), expected, "{text}");
    }
    assert!(matches!(outcome("return (", &[]), Err(Failure::Compile(why)) if why.contains("user_script:1")));
}

#[test]
fn nothing_is_left_for_the_next_script_and_nothing_is_around_it() {
    assert_eq!(answer("x = 1"), "!ERR user_script:1: Script attempted to create global variable 'x'");
    assert_eq!(answer("return x"), "!ERR user_script:1: Script attempted to access nonexistent global variable 'x'");
    for name in ["io", "os", "require", "load", "dofile", "debug", "package", "getfenv", "print"] {
        let answer = answer(&format!("return {name}"));
        assert!(answer.contains("nonexistent global variable"), "{name}: {answer}");
    }
    for text in [
        "string.format = nil",
        "_G.string = nil",
        "_G.x = 1",
        "cjson.encode = nil",
        "redis.call = nil",
        "redis = nil",
        "getmetatable('').__index = nil",
        "rawset(_G, 'x', 1)",
        "getmetatable(_G).__index = nil",
        "rawset(string, 'x', 1)",
    ] {
        assert!(answer(text).starts_with("!ERR"), "{text}: {}", answer(text));
    }
    assert_eq!(answer("KEYS, ARGV = nil, 5 return ARGV"), "5");
    assert_eq!(answer("return #KEYS + #ARGV"), "4");
    assert_eq!(answer("return ('%d'):format(5)"), "\"5\"");
}

#[test]
fn a_script_without_an_end_is_stopped_wherever_it_is() {
    with_a_clock();
    let limits = Limits { time: Duration::from_millis(20), ..Limits::default() };
    for text in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "local function f() return pcall(f) end while true do f() end",
        "local c = coroutine.wrap(function() while true do coroutine.yield() end end) while true do c() end",
        "return string.find(string.rep('a', 30000), string.rep('a*', 20) .. 'b')",
        "while true do redis.pcall('INT') end",
        "local s = ('x'):rep(1e6) local two, t = {s .. 'a', s .. 'b'}, {} for i = 1, 2e4 do t[i] = two[i % 2 + 1] end table.sort(t)",
        "local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)",
        "local t = {} for i = 1, 99 do t[i] = t end return cmsgpack.pack(t)",
        "return string.find(('a'):rep(1e6), '[' .. ('b'):rep(1e3) .. 'a]*c')",
        "return string.match(('a'):rep(1e6), '[' .. ('b'):rep(1e6) .. 'a]+c')",
        "for _ in string.gmatch(('a'):rep(1e6), '[' .. ('b'):rep(1e6) .. 'a]+c') do end",
        "return (('a'):rep(1e6)):gsub('[' .. ('b'):rep(1e6) .. 'a]+c', '')",
        "table.sort(table.create(1e6, ('0'):rep(1e6)), math.max)",
        "return bit.bor(unpack(table.create(7000, ('0'):rep(1e7))))",
        "return struct.pack(('c1'):rep(7000), unpack(table.create(7000, ('0'):rep(1e7))))",
    ] {
        let script = Script { text: text.as_bytes(), keys: &[], arguments: &[] };
        let outcome = run(&script, limits, &mut |_| Value::Int(1));
        assert_eq!(outcome, Err(Failure::TimeUp), "{text}");
    }
    assert_eq!(answer("return 1"), "1", "the next one is not concerned");
}

#[test]
fn a_script_that_eats_memory_is_stopped() {
    with_a_clock();
    for text in [
        "local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 100000) .. i end",
        "return string.rep('x', 1e9)",
        "return table.concat(table.create(1e5, ('x'):rep(1e5)))",
        "return (('x'):rep(1e5)):gsub('.', ('y'):rep(1e5))",
        "return string.pack('c1000000000', '')",
        "return cjson.decode('[' .. ('[],'):rep(1e7) .. '1]')",
        "local s = 'x' while true do s = s .. s end",
        "while true do pcall(string.rep, 'x', 1e8) end",
    ] {
        let limits = Limits { time: Duration::from_millis(300), ..Limits::default() };
        let script = Script { text: text.as_bytes(), keys: &[], arguments: &[] };
        let failure = run(&script, limits, &mut |_| Value::Nil).expect_err("there is a bound");
        assert!(matches!(failure, Failure::MemoryFull | Failure::TimeUp), "{text}: {failure:?}");
    }
    assert_eq!(answer("return 1"), "1");
}

#[test]
fn json_is_that_of_redis() {
    for (text, expected) in [
        ("return cjson.encode({1, 2.5, 'x/y\\n', true, cjson.null})", r#""[1,2.5,\"x\\/y\\n\",true,null]""#),
        ("return cjson.encode({})", "\"{}\""),
        ("return cjson.encode({a = {b = 1}})", r#""{\"a\":{\"b\":1}}""#),
        ("return cjson.encode({[3] = 1})", "\"[null,null,1]\""),
        ("return cjson.encode(0.1)", "\"0.1\""),
        (
            "return cjson.decode('[1, 2, {\"a\": \"\\\\u00e4\\\\ud83d\\\\ude00\"}]')[3].a",
            r#""\xc3\xa4\xf0\x9f\x98\x80""#,
        ),
        ("return cjson.decode('null') == cjson.null", "1"),
        ("return cjson.decode('{\"a\": -1.5e3}').a", "-1500"),
        ("return cjson.decode('[1')", "!ERR Expected comma or array end but found T_END at character 3"),
        ("return cjson.decode('x')", "!ERR Expected value but found invalid token at character 1"),
        ("return cjson.encode({[1000] = 1})", "!ERR Cannot serialise table: excessively sparse array"),
        (
            "return cjson.encode(print)",
            "!ERR user_script:1: Script attempted to access nonexistent global variable 'print'",
        ),
        ("return cjson.encode(string.len)", "!ERR Cannot serialise function: type not supported"),
    ] {
        let answer = answer(text);
        assert_eq!(answer, expected, "{text}");
    }
}

#[test]
fn packed_values_are_unpacked_again() {
    for (text, expected) in [
        ("return cmsgpack.pack({1, 'a', -1, 300})", r#""\x94\x01\xa1a\xff\xcd\x01,""#),
        ("return cmsgpack.unpack(cmsgpack.pack({1, {a = {true, 0.1 * 10}}, -70000}))[2].a[2]", "1"),
        ("return {cmsgpack.unpack(cmsgpack.pack(1, 'b', 5000000000))}", "[1 \"b\" 5000000000]"),
        ("return cmsgpack.unpack('\\220')", "!ERR Missing bytes in input."),
        ("return struct.pack('>I2', 258)", r#""\x01\x02""#),
        ("return struct.pack('<hBc0', -2, 3, 'abc')", r#""\xfe\xff\x03abc""#),
        ("return {struct.unpack('>I2Bc0', struct.pack('>I2Bc0', 258, 3, 'abc'))}", "[258 \"abc\" 7]"),
        ("return {struct.unpack('<i8d', struct.pack('<i8d', -5, 2.5))}", "[-5 2 17]"),
        ("return struct.size('!4Bi')", "8"),
        ("return {bit.band(255, 15), bit.bor(1, 2, 4), bit.bnot(0), bit.lshift(1, 31)}", "[15 7 -1 -2147483648]"),
        ("return {bit.rshift(-1, 28), bit.arshift(-16, 2), bit.tobit(2^32 + 5)}", "[15 -4 5]"),
        ("return bit.tohex(255, 4)", "\"00ff\""),
    ] {
        assert_eq!(answer(text), expected, "{text}");
    }
}

#[test]
fn unpack_has_the_bound_that_scripts_look_for() {
    let unpacked =
        |count: u32| format!("local t = {{}} for i = 1, {count} do t[i] = i end return select('#', unpack(t))");
    assert_eq!(answer(&unpacked(7999)), "7999");
    assert!(answer(&unpacked(8000)).contains("too many results to unpack"), "{}", answer(&unpacked(8000)));
    assert_eq!(answer("return {unpack({1, 2, 3}, 2)}"), "[2 3]");
}

/// Runs a script that has all the time it needs.
fn without_haste(text: &str, memory_bytes: usize) -> Result<Value, Failure> {
    let limits = Limits { time: Duration::from_secs(600), memory_bytes, ..Limits::default() };
    run(&Script { text: text.as_bytes(), keys: &[], arguments: &[] }, limits, &mut |_| Value::Nil)
}

#[test]
fn a_small_value_cannot_become_a_huge_one_outside_of_lua() {
    let many = "local s, t = ('x'):rep(1e5), {} for i = 1, 1000 do t[i] = s end";
    for end in [
        "return t",
        "for i = 1, 1000 do t[i] = {err = s} end return t",
        "return #cjson.encode(t)",
        "return #cmsgpack.pack(t)",
        "return redis.call(unpack(t))",
        "local a, b = {}, {} for i = 1, 1000 do a[i], b[i] = 1, a end return b",
    ] {
        assert_eq!(without_haste(&format!("{many} {end}"), 4 << 20), Err(Failure::MemoryFull), "{end}");
    }
}

#[test]
fn more_strings_than_the_binding_has_handles_do_not_end_the_process() {
    let outcome = |text| without_haste(text, 64 << 20);
    assert_eq!(outcome("return #cjson.encode(table.create(1100000, 'a'))"), Ok(Value::Int(4_400_001)));
    assert_eq!(outcome("return #cmsgpack.pack(table.create(1100000, 'a'))"), Ok(Value::Int(2_200_005)));
    for text in ["cmsgpack.unpack(('\\160'):rep(1100000))", "struct.unpack(('c'):rep(1100000), ('a'):rep(1100000))"] {
        assert_eq!(outcome(text), Err(Failure::Raised(b"ERR too many results to unpack".to_vec())));
    }
}

#[test]
fn odd_arguments_of_libraries_are_refused() {
    for (text, why) in [
        ("local t = {} t.t = t return cjson.encode(t)", "excessive depth"),
        (r#"return cjson.decode('"\\ud800\\u0001"')"#, "unicode escape code"),
        ("return struct.size('c18446744073709551615!8d')", "size overflow"),
        ("return cjson.decode(('['):rep(1e6))", "too many nested"),
    ] {
        assert!(answer(text).contains(why), "{text}: {}", answer(text));
    }
    assert_eq!(answer("return {string.find('a.b.', '.', 3, true)}"), "[4 4]");
}

#[test]
fn a_first_line_may_declare_flags() {
    assert_eq!(answer("#!lua flags=allow-oom\nerror('mine')"), "!ERR user_script:2: mine");
    assert!(only_reads(b"#!lua flags=no-cluster,no-writes\n") && !only_reads(b"#!lua\n") && !only_reads(b"return 1"));
    for (line, why) in [("#!js", "engine"), ("#!lua name=a", "option"), ("#!lua flags=no-write", "Unexpected flag")] {
        assert!(answer(&format!("{line}\nreturn 1")).contains(why), "{line}");
    }
}

#[test]
fn searches_in_long_texts_take_linear_time() {
    with_a_clock();
    assert_eq!(answer("return {string.find(('a'):rep(2e5), '[' .. ('b'):rep(2e5) .. 'a]*')}"), "[1 200000]");
    assert_eq!(answer("return (('a'):rep(4e6) .. 'b'):find(('a'):rep(2e6) .. 'b', 1, true)"), "2000001");
    assert_eq!(answer("return (('a'):rep(4e6)):find(('a'):rep(2e6) .. 'b')"), "nil");
}

/// The table is allocated first, so that only the replies need memory afterwards.
#[test]
fn replies_and_arguments_count_towards_the_memory_limit() {
    let limits = Limits { memory_bytes: 4 << 20, ..Limits::default() };
    let text = b"local t = table.create(1000, 0) for i = 1, 1000 do t[i] = redis.call('GET') end";
    let mut calls = 0;
    let outcome = run(&Script { text, keys: &[], arguments: &[] }, limits, &mut |_| {
        calls += 1;
        Value::Bulk(vec![b'x'; 100_000 + calls])
    });
    assert_eq!(outcome, Err(Failure::MemoryFull));
    assert!((20..43).contains(&calls), "{calls}");

    let script = Script { text: b"return 1", keys: &[], arguments: &[&vec![b'x'; 5 << 20]] };
    assert_eq!(run(&script, limits, &mut |_| Value::Nil), Err(Failure::MemoryFull));
}

#[test]
fn folded_constants_count_towards_the_memory_limit() {
    let doubling = format!("local s = 'x' {} return #s", "local s = s .. s ".repeat(40));
    assert_eq!(without_haste(&doubling, 64 << 20), Err(Failure::MemoryFull));
    // Folded, these would be 40 MB of constants.
    let joins: String = (0..10_000).map(|number| format!("t = s .. '{number}' ")).collect();
    let text = format!("--!optimize 2\nlocal s, t = '{}', 0 {joins} return #t", "x".repeat(4000));
    crate::budget::start(Limits::default());
    assert!(crate::compile::bytecode(text.as_bytes(), Limits::default()).unwrap().len() < 1 << 20);
    assert_eq!(without_haste(&text, 64 << 20), Ok(Value::Int(4004)));
}

#[test]
fn compilation_has_the_limits_of_a_run() {
    with_a_clock();
    let list = |length: usize| format!("return #{{{}}}", "{},".repeat(length));
    assert_eq!(check(list(1_000_000).as_bytes(), Limits::default()), Err(Failure::MemoryFull));
    assert_eq!(outcome(&list(1_000_000), &[]), Err(Failure::MemoryFull));
    let short = Limits { time: Duration::from_millis(1), ..Limits::default() };
    assert_eq!(check(list(70_000).as_bytes(), short), Err(Failure::TimeUp));
    assert_eq!(answer(&list(70_000)), "70000");
    assert_eq!(answer(&format!("return #'{}'", "x".repeat(4 << 20))), "4194304");
}

#[test]
fn a_run_ends_before_it_calls_a_function_with_much_new_data() {
    let limits = Limits { growth_bytes: 1 << 20, ..Limits::default() };
    let joined = |count: usize| {
        let text = format!("return pcall(table.concat, table.create({count}, 1))");
        run(&Script { text: text.as_bytes(), keys: &[], arguments: &[] }, limits, &mut |_| Value::Nil)
    };
    assert_eq!([1000, 100_000, 1000].map(joined), [Ok(Value::Int(1)), Err(Failure::TimeUp), Ok(Value::Int(1))]);
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    let chains = |link: &str| {
        format!("local a = ... return {}a{}", "(".repeat(200), format!("{})", link.repeat(500)).repeat(200))
    };
    let nested = |open: &str, close: &str, depth| format!("return {}1{}", open.repeat(depth), close.repeat(depth));
    let mut texts = ["+a", ".a", "()", " or a", "<a"].map(chains).to_vec();
    for depth in [20, 60, 120, 300, 990, 20_000] {
        let pairs = [("(", ")"), ("{", "}"), ("- ", ""), ("function() return ", " end"), ("`{", "}`"), ("1 .. ", "")];
        texts.extend(pairs.map(|(open, close)| nested(open, close, depth)));
    }
    for text in texts {
        let outcome = without_haste(&text, 64 << 20);
        assert!(!matches!(outcome, Err(Failure::MemoryFull)), "{}", &text[text.len() - 20..]);
    }
    let encode = "local t = {} t.t = t local function f(n) if n == 0 then return cjson.encode(t) end";
    let text = format!("{encode} return (('x'):gsub('.', function() return f(n - 1) end)) end return f(90)");
    assert!(answer(&text).contains("excessive depth"), "{}", answer(&text));
    for text in [
        "local function f() return 1 + f() end return f()",
        "local function f() return coroutine.wrap(f)() end return f()",
        "local function f() table.sort({1, 2}, f) end f()",
        "local t = setmetatable({}, {__tostring = function(t) return tostring(t) end}) return tostring(t)",
        "return redis.call(string.byte(('x'):rep(2e6), 1, -1))",
    ] {
        assert!(outcome(text, &[]).is_err(), "{text}");
    }
}

#[test]
fn the_libraries_answer_as_those_of_redis() {
    for (text, expected) in [
        ("return type(select(2, pcall(cjson.decode, '{bad')))", "\"string\""),
        (
            "return type(select(2, xpcall(function() cjson.decode('{') end, function(why) return why end)))",
            "\"string\"",
        ),
        ("return select(2, pcall(error, {code = 7})).code", "7"),
        ("return {pcall(function() return 1, 2 end)}", "[1 1 2]"),
        ("return loadstring('return ARGV[1]')()", "\"a1\""),
        ("return loadstring('return (') == nil", "1"),
        ("return math.mod(5, 3) .. string.gfind('a b', '%a')()", "\"2a\""),
        ("math.randomseed(2^40 + 1) local a = math.random() math.randomseed(2^40 + 2) return a ~= math.random()", "1"),
        ("return {{double = 3.5}, {double = 3}, {map = {a = 1}}, {set = {b = true}}}", "[3.5 3.0 \"a\"=1 [\"b\"]]"),
        ("redis.setresp(3) return {redis.call('NIL') == nil, false}", "[true false]"),
        ("return redis.call('NIL') == false", "1"),
        ("return cmsgpack.unpack(cmsgpack.pack({'a', nil, 'c', owner = 'ann'})).owner", "\"ann\""),
        ("return {cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3), 1)}", "[2 2]"),
        ("return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 5, 1)}", "[-1 2 3]"),
        (
            "local t = cjson.decode('[NaN, -Infinity, 0x10, +1]') return {t[1] ~= t[1], t[2] < -1e308, t[3], t[4]}",
            "[1 1 16 1]",
        ),
        ("cjson.encode_number_precision(3) return cjson.encode(1 / 3)", "\"0.333\""),
        ("return cjson.encode(1 / 3)", "\"0.33333333333333\""),
        ("cjson.encode_invalid_numbers('null') return cjson.encode(1 / 0)", "\"null\""),
        ("cjson.encode_max_depth(1) return (pcall(cjson.encode, {{1}}))", "nil"),
        ("cjson.encode_sparse_array(true) return #cjson.encode({[100] = 1})", "9"),
    ] {
        assert_eq!(answer(text), expected, "{text}");
    }
}
