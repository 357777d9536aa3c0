//! What holds for every function, operator and cast.

use lc_sql_types::{Body, Call, Cast, Function, Result, Sorted, SqlState, Type, Value};
use lc_sql_types::{
    functions, functions_named, like_prefix, operators, regex_prefix, resolve_function, resolve_operator,
};

use crate::samples::{ENV, MOOD, Session, TEXTS, values};

fn concrete(ty: Type) -> Type {
    match ty {
        Type::ANY | Type::ANYELEMENT | Type::ANYCOMPATIBLE => Type::INT4,
        Type::ANYNONARRAY => Type::DATE,
        Type::ANYARRAY | Type::ANYCOMPATIBLEARRAY => Type::INT4.array(),
        Type::ANYENUM => MOOD,
        _ => ty,
    }
}

fn run(function: &Function, call: &Call, args: &[Value]) -> Result<Value> {
    match function.body {
        Body::Scalar(body) => body(call, args),
        Body::Set(body) => body(call, args)?.take(3).try_fold(Value::Null, |_, row| Ok(row?.remove(0))),
        Body::OrderedSet(body) => {
            body(call, &args[..args.len() - 1], Sorted { count: 2, get: &|_| Ok(args[args.len() - 1].clone()) })
        }
        Body::Aggregate(start) => {
            let mut state = start();
            state.finish(call)?;
            (0..2).try_for_each(|_| state.add(call, args))?;
            state.finish(call)
        }
    }
}

/// True for a user's error, and for a value that is valid for the type.
fn is_sound(outcome: &Result<Value>, ty: Type) -> bool {
    match outcome {
        Err(error) => error.state != SqlState::INTERNAL_ERROR,
        Ok(value) if value.is_null() || ty.is_pseudo() => true,
        Ok(value) => {
            let mut bytes = Vec::new();
            value.write_binary(ty, ENV, &mut bytes).and_then(|()| Value::from_binary(&bytes, ty, ENV)) == *outcome
        }
    }
}

/// All combinations of the samples, or 500 that are spread over them.
fn combinations(types: &[Type], nulls: bool) -> Vec<Vec<Value>> {
    let samples: Vec<Vec<_>> =
        types.iter().map(|ty| values(*ty).into_iter().chain(nulls.then_some(Value::Null)).collect()).collect();
    let combination = |index: usize| {
        let pick = |rest: &mut usize, all: &Vec<Value>| {
            Some(all[std::mem::replace(rest, *rest / all.len()) % all.len()].clone())
        };
        samples.iter().scan(index * 1_000_003, pick).collect()
    };
    (0..samples.iter().map(Vec::len).product::<usize>().min(500)).map(combination).collect()
}

#[test]
fn every_overload_can_be_chosen_and_handles_extreme_arguments() {
    let mut failures = Vec::new();
    for function in functions().chain(operators()) {
        let signature = &function.signature;
        for count in signature.args.len() - signature.optional..=signature.args.len() {
            let types: Vec<_> = signature.args[..count].iter().copied().map(concrete).collect();
            let resolved = match functions_named(signature.name) {
                [] => resolve_operator(signature.name, &types, ENV).unwrap(),
                all => {
                    // An extension has a namespace of its own.
                    let near = all.iter().filter(|one| one.extension.is_none() || one.extension == function.extension);
                    let near =
                        near.filter(|one| one.extension == function.extension || one.signature.args != signature.args);
                    resolve_function(signature.name, near.map(|one| (one, &one.signature)), &types, ENV).unwrap()
                }
            };
            assert_eq!(resolved.function, function);
            let call = Call { env: ENV, types: &types, result: resolved.result, collation: Default::default() };
            let mut outcomes =
                combinations(&types, !function.strict).into_iter().map(|args| (run(function, &call, &args), args));
            let failure = outcomes.find(|(outcome, _)| !is_sound(outcome, call.result));
            failures.extend(failure.map(|failure| format!("{}: {failure:?}", signature.name)));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn every_cast_handles_extreme_values() {
    for cast in TEXTS.iter().flat_map(|(from, _)| TEXTS.iter().filter_map(|(to, _)| Cast::find(*from, *to))) {
        for value in values(cast.from) {
            assert!(is_sound(&cast.apply(value.clone(), ENV), cast.to), "{cast:?} {value:?}");
        }
    }
}

fn matches(operator: &str, text: &str, pattern: &str, env: &Session) -> Result<bool> {
    let call = Call { env, types: &[Type::TEXT; 2], result: Type::BOOL, collation: Default::default() };
    resolve_operator(operator, call.types, env)?.function.call(&call, &[text.into(), pattern.into()])?.as_bool()
}

#[test]
fn a_quadratic_match_can_be_cancelled() {
    let outcome = matches("~~", &"a".repeat(1000), &format!("%{}b", "a".repeat(500)), &Session { cancelled: true });
    assert_eq!(outcome.unwrap_err().state, SqlState::QUERY_CANCELED);
}

#[test]
fn the_prefix_of_a_pattern_ends_where_matches_can_differ() {
    assert_eq!(["ab%", "a\\%_c", "%a", "a\\"].map(like_prefix), ["ab", "a%", "", "a"]);
    assert_eq!(
        ["^(name)$", "^ab*", "^ab+", "^a|b", "ab", "^(a)?(b)$"].map(regex_prefix),
        ["name", "a", "ab", "", "", ""]
    );
}

#[test]
fn nesting_and_doubling_end_with_an_error() {
    for ty in [Type::JSON, Type::JSONB] {
        assert_eq!(Value::from_text(&"[".repeat(100_000), ty, ENV).unwrap_err().state, SqlState::STATEMENT_TOO_COMPLEX);
    }
    for (width, state) in [(1, SqlState::STATEMENT_TOO_COMPLEX), (2, SqlState::PROGRAM_LIMIT_EXCEEDED)] {
        let nest = |inner, _| Value::record(vec![(String::new(), Type::RECORD); width].into(), vec![inner; width]);
        assert_eq!((0..1000).try_fold(Value::Null, nest).err().map(|error| error.state), Some(state));
    }
}
