use mlua::{Function, Lua};

use crate::budget::{self, Limits};

/// Runs all four functions, and describes their results or errors.
const DESCRIBE: &str = r#"
    local function shown(is_well, ...)
        if not is_well then return "error" end
        local values = { ... }
        for at = 1, select('#', ...) do values[at] = type(values[at]) .. ' ' .. tostring(values[at]) end
        return table.concat(values, ',')
    end
    local function all(text, pattern)
        local found = {}
        for one, other in string.gmatch(text, pattern) do table.insert(found, shown(true, one, other)) end
        return table.concat(found, ';')
    end
    return function(text, pattern, number)
        -- Luau's gsub tolerates an unfinished capture that its replacement does not use.
        local is_well, why = pcall(string.match, text, pattern)
        if not is_well and string.find(tostring(why), 'unfinished', 1, true) then return 'unfinished' end
        return table.concat({
            shown(pcall(string.find, text, pattern, number)),
            shown(pcall(string.find, text, string.sub(pattern, 1, 1), number, true)),
            shown(pcall(string.match, text, pattern, number)),
            shown(pcall(all, text, pattern)),
            shown(pcall(string.gsub, text, pattern, '<%0%%%1>')),
            shown(pcall(string.gsub, text, pattern, '%2', number)),
            shown(pcall(string.gsub, text, pattern, { a = 1, b = false, ab = true })),
            shown(pcall(string.gsub, text, pattern, function(_, second) return second end)),
        }, '\n')
    end
"#;

#[test]
fn random_patterns_give_the_results_of_luaus_own_functions() {
    let (original, replaced) = (Lua::new(), Lua::new());
    let module = super::module(&replaced).unwrap();
    replaced.load(include_str!("../patterns.luau")).call::<()>((module, -1)).unwrap();
    let [expected, actual] = [&original, &replaced].map(|lua| lua.load(DESCRIBE).eval::<Function>().unwrap());
    let sets = ["[ab]*", "[^a]+", "[%d%s]*", "[a-c(]+", "[]a]*", "[%W-]+", "([ab]*)", "([^b]+)"];
    let items = [
        "", "", "a", "b", ".", "*", "+", "-", "?", "(", ")", "()", "(.)", "(a?)", ".-", "^", "$", "%", "%1", "%2",
        "%a", "%S", "%p", "%z", "%b()", "%baa", "%f[a]", "%f[%z]", "[", "]", "[(-%]",
    ];
    let mut state = 1_u64;
    let mut below = |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % bound
    };
    let mut matched = 0;
    for _ in 0..10_000 {
        let mut parts: Vec<&str> = (0..below(4)).map(|_| items[below(items.len())]).collect();
        parts.insert(below(parts.len() + 1), sets[below(sets.len())]);
        let text: String = (0..below(9)).map(|_| char::from(b"aaabbc1 ()]-\0"[below(13)])).collect();
        let arguments = (text, parts.concat(), below(15) as i32 - 5);
        budget::start(Limits::default());
        let [expected, actual] =
            [&expected, &actual].map(|describe| describe.call::<String>(arguments.clone()).unwrap());
        assert_eq!(actual, expected, "{arguments:?}");
        matched += usize::from(expected.starts_with("number"));
    }
    assert!(matched > 2000, "only {matched} patterns matched");
}
