//! Chooses among overloads and finds common types, by the rules of "Type Conversion" in PostgreSQL's manual.

use crate::{Coercion, Environment, Function, Result, Type, TypeKind, can_cast};

/// The name and types of a function or operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    /// The name or symbol.
    pub name: &'static str,
    /// The parameters, which can be polymorphic.
    pub args: Vec<Type>,
    /// How many of the last parameters can be left out.
    pub optional: usize,
    /// True if the last parameter can be repeated.
    pub variadic: bool,
    /// The result, which is `record` if there are several columns.
    pub result: Type,
    /// The named result columns, if any.
    pub columns: Vec<(&'static str, Type)>,
}

/// The overload that a call uses.
#[derive(Clone, Debug)]
pub struct Resolved<T> {
    /// The chosen candidate.
    pub function: T,
    /// The types to which the arguments must be cast.
    pub args: Vec<Type>,
    /// The type of the result.
    pub result: Type,
}

impl Signature {
    /// Reads `name(text[], int4?, any...) result`, where `result` can be `(column type, column type)`.
    ///
    /// # Panics
    /// If the text, which is a constant of the program, is malformed.
    pub fn parse(text: &'static str) -> Signature {
        Signature::parse_for(text, "")
    }

    /// Like `parse`, with `$` standing for the type `variable`.
    pub(crate) fn parse_for(text: &'static str, variable: &str) -> Signature {
        let ty = |word: &str| {
            let name = word.trim_matches([' ', '?', '.', '[', ']', '"']);
            Type::from_name(if matches!(name, "$" | "#") { variable } else { name })
                .and_then(|ty| if name == "#" { ty.subtype() } else { Some(ty) })
                .map(|ty| if word.contains('[') { ty.array() } else { ty })
        };
        let read = || {
            let (name, rest) = text.split_once('(')?;
            let (args, result) = rest.split_once(") ")?;
            let column =
                |column: &'static str| column.trim().split_once(' ').and_then(|(name, word)| Some((name, ty(word)?)));
            let list = result.strip_prefix('(').unwrap_or("").trim_end_matches(')');
            let columns: Vec<_> = list.split_terminator(',').map(column).collect::<Option<_>>()?;
            let result = match columns[..] {
                [] => ty(result)?,
                [(_, only)] => only,
                _ => Type::RECORD,
            };
            let (optional, variadic) = (args.matches('?').count(), args.contains("..."));
            Some(Signature {
                name,
                args: args.split_terminator(',').map(ty).collect::<Option<_>>()?,
                optional,
                variadic,
                result,
                columns,
            })
        };
        read().unwrap_or_else(|| panic!("malformed signature: {text}"))
    }

    /// Whether a call can have this many arguments.
    pub fn takes(&self, count: usize) -> bool {
        count + self.optional >= self.args.len() && (self.variadic || count <= self.args.len())
    }

    /// The type of the argument at this position.
    pub fn parameter(&self, index: usize) -> Type {
        self.args[index.min(self.args.len() - 1)]
    }

    /// Each parameter with its argument.
    fn pairs(&self, args: &[Type]) -> impl Iterator<Item = (Type, Type)> {
        args.iter().enumerate().map(|(index, arg)| (self.parameter(index), *arg))
    }

    /// What `anyelement` and `anycompatible` stand for, or `None` if the arguments do not fit.
    fn bind(&self, args: &[Type]) -> Option<(Option<Type>, Type)> {
        let (mut same, mut compatible) = (Vec::new(), Vec::new());
        for (parameter, arg) in self.pairs(args).filter(|(_, arg)| *arg != Type::UNKNOWN) {
            match parameter {
                Type::ANY => {}
                Type::ANYNONARRAY if arg.element().is_some() => return None,
                Type::ANYELEMENT | Type::ANYNONARRAY | Type::ANYENUM => same.push(arg),
                Type::ANYARRAY => same.push(arg.element()?),
                Type::ANYCOMPATIBLE => compatible.push(arg),
                Type::ANYCOMPATIBLEARRAY => compatible.push(arg.element()?),
                _ => implicit(arg, parameter).then_some(())?,
            }
        }
        let (element, common) = (same.first().copied(), common_type(&compatible).ok()?);
        let fits = same.iter().all(|ty| Some(*ty) == element)
            && compatible.iter().all(|ty| implicit(*ty, common))
            && (!self.args.contains(&Type::ANYENUM) || element.map(Type::kind) == Some(TypeKind::Enum))
            && !(self.args.contains(&Type::ANYCOMPATIBLEARRAY) && common.is_array());
        fits.then_some((element, common))
    }

    fn instantiate<T>(&self, function: T, args: &[Type]) -> Result<Resolved<T>> {
        let (element, common) = self.bind(args).unwrap_or((None, Type::TEXT));
        let element = || {
            element.ok_or_else(|| {
                error!(DATATYPE_MISMATCH, "could not determine polymorphic type because input has type unknown")
            })
        };
        let actual = |(declared, given): (Type, Type)| match declared {
            Type::ANY => Ok(given),
            Type::ANYELEMENT | Type::ANYNONARRAY | Type::ANYENUM => element(),
            Type::ANYARRAY if element()?.is_array() => {
                bail!(UNDEFINED_OBJECT, "could not find array type for data type {}", element()?)
            }
            Type::ANYARRAY => element().map(Type::array),
            Type::ANYCOMPATIBLE => Ok(common),
            Type::ANYCOMPATIBLEARRAY => Ok(common.array()),
            _ => Ok(declared),
        };
        Ok(Resolved {
            function,
            args: self.pairs(args).map(actual).collect::<Result<_>>()?,
            result: actual((self.result, Type::UNKNOWN))?,
        })
    }
}

fn implicit(from: Type, to: Type) -> bool {
    can_cast(from, to, Coercion::Implicit)
}

/// The type of a `UNION`, `CASE` or `ARRAY`. The error has the place of the misfit, and the choice so far.
pub fn common_type(types: &[Type]) -> Result<Type, (usize, Type)> {
    let mut known = types.iter().copied().enumerate().filter(|(_, ty)| *ty != Type::UNKNOWN);
    let first = known.next().map_or(Type::TEXT, |(_, ty)| ty);
    known.try_fold(first, |chosen, (index, ty)| {
        if ty.category() != chosen.category() {
            return Err((index, chosen));
        }
        Ok(if !chosen.is_preferred() && implicit(chosen, ty) && !implicit(ty, chosen) { ty } else { chosen })
    })
}

/// Chooses the overload of a function.
pub fn resolve_function<'a, T>(
    name: &str,
    candidates: impl IntoIterator<Item = (T, &'a Signature)>,
    args: &[Type],
    env: &dyn Environment,
) -> Result<Resolved<T>> {
    let (mut functions, signatures): (Vec<T>, Vec<_>) = candidates.into_iter().unzip();
    let call = || format!("function {name}({})", args.iter().map(|ty| ty.display(env)).collect::<Vec<_>>().join(", "));
    match best_matches(&signatures, args)[..] {
        [only] => signatures[only].instantiate(functions.swap_remove(only), args),
        [] => Err(error!(UNDEFINED_FUNCTION, "{} does not exist", call()).with_hint(CAST_HINT)),
        _ => Err(error!(AMBIGUOUS_FUNCTION, "{} is not unique", call()).with_hint(CAST_HINT)),
    }
}

const CAST_HINT: &str = "You might need to add explicit type casts.";

/// Chooses the overload of a prefix or binary operator.
pub fn resolve_operator(symbol: &str, args: &[Type], env: &dyn Environment) -> Result<Resolved<&'static Function>> {
    let exists = |operator: &&Function| operator.extension.is_none_or(|name| env.has_extension(name));
    let operators = crate::functions::operators_named(symbol).iter().filter(exists);
    let assumed = match *args {
        [Type::UNKNOWN, known] | [known, Type::UNKNOWN] => &[known, known][..],
        _ => args,
    };
    if let Some(exact) = operators.clone().find(|operator| operator.signature.args == assumed) {
        return Ok(Resolved { function: exact, args: assumed.to_vec(), result: exact.signature.result });
    }
    let call = || {
        let mut words: Vec<_> = args.iter().map(|ty| ty.display(env)).collect();
        words.insert(args.len() / 2, symbol.to_owned());
        words.join(" ")
    };
    let operators = Vec::from_iter(operators);
    match best_matches(&operators.iter().map(|operator| &operator.signature).collect::<Vec<_>>(), args)[..] {
        [only] => operators[only].signature.instantiate(operators[only], args),
        [] => Err(error!(UNDEFINED_FUNCTION, "operator does not exist: {}", call()).with_hint(CAST_HINT)),
        _ => Err(error!(AMBIGUOUS_FUNCTION, "operator is not unique: {}", call()).with_hint(CAST_HINT)),
    }
}

/// The places of the signatures that fit best.
fn best_matches(signatures: &[&Signature], args: &[Type]) -> Vec<usize> {
    let fits = |place: &usize| signatures[*place].takes(args.len()) && signatures[*place].bind(args).is_some();
    let mut places: Vec<usize> = (0..signatures.len()).filter(fits).collect();
    let score = |place: &usize| {
        let pairs = || signatures[*place].pairs(args);
        let preferred = pairs().filter(|(parameter, arg)| {
            parameter != arg && parameter.is_preferred() && parameter.category() == arg.category()
        });
        (pairs().filter(|(parameter, arg)| parameter == arg).count(), preferred.count())
    };
    let best = places.iter().map(score).max();
    places.retain(|place| Some(score(place)) == best);

    // An unknown literal is a string if any candidate takes one. Otherwise they must agree on its category.
    let guess = |index: usize| {
        let offered = || places.iter().map(|place| signatures[*place].parameter(index));
        let category = offered().find(|ty| ty.category() == 'S').or(offered().next())?.category();
        let preferred = offered().any(|ty| ty.category() == category && ty.is_preferred());
        (category == 'S' || offered().all(|ty| ty.category() == category)).then_some((index, category, preferred))
    };
    let guesses: Option<Vec<_>> = (0..args.len()).filter(|index| args[*index] == Type::UNKNOWN).map(guess).collect();
    narrow(&mut places, |place| {
        guesses.iter().flatten().all(|&(index, category, preferred)| {
            let parameter = signatures[place].parameter(index);
            parameter.category() == category && parameter.is_preferred() == preferred
        })
    });

    // As a last resort, it has the type of the other arguments.
    let mut known = args.iter().filter(|ty| **ty != Type::UNKNOWN);
    if let Some(only) = known.next().filter(|first| known.all(|ty| ty == *first)) {
        narrow(&mut places, |place| signatures[place].bind(&vec![*only; args.len()]).is_some());
    }
    places
}

/// Keeps the wanted candidates, unless that leaves none.
fn narrow(places: &mut Vec<usize>, wanted: impl Fn(usize) -> bool) {
    if places.len() > 1 && places.iter().any(|place| wanted(*place)) {
        places.retain(|place| wanted(*place));
    }
}
