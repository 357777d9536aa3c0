//! The types of a function's variables, and the plans of its statements. Each session keeps its own.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use lc_sql_syntax::ast::plpgsql::{Code, Scope, Variable};
use lc_sql_types::{Fields, Result, Type};

use crate::bind::resolve_variable_type;
use crate::context::Context;
use crate::schema::{Body, Column, Declared, Oid, Schema};
use crate::statement::Plan;
use crate::stored::{StoredCall, TRIGGER_VARIABLES};

/// A session forgets its plans when it has those of more functions.
const FUNCTIONS_MAX: usize = 500;

pub(super) struct Compiled {
    call: StoredCall,
    trigger: Option<Oid>,
    schema: Weak<Schema>,
    pub code: Arc<Code>,
    pub variables: Vec<Declared>,
    /// The number of variables that the body does not declare.
    pub given: usize,
    pub sites: Vec<RefCell<Option<Rc<Site>>>>,
}

/// The plan of one statement or expression, and what it rests on.
pub(super) struct Site {
    pub plan: Arc<Plan>,
    pub search_path: Arc<[String]>,
    /// The types that those of its variables had whose type can change.
    pub shapes: Vec<(Variable, Type, Option<Fields>)>,
    pub is_expression: bool,
}

type ByFunction = BTreeMap<Oid, Vec<Rc<Compiled>>>;

fn all_of<'a>(cx: &'a mut Context) -> &'a mut ByFunction {
    let all = cx.session.code.compiled.get_or_insert_with(|| Box::new(ByFunction::new()));
    all.downcast_mut().expect("only this function sets the field")
}

impl Compiled {
    pub fn get(cx: &mut Context, call: &StoredCall, trigger: Option<Oid>) -> Result<Rc<Compiled>> {
        let schema = Arc::as_ptr(&cx.schema);
        let is_current =
            |it: &Rc<Compiled>| it.schema.as_ptr() == schema && Arc::ptr_eq(&it.call.function, &call.function);
        let all = all_of(cx);
        if let Some(known) = all.get_mut(&call.function.oid) {
            known.retain(is_current);
            if let Some(found) = known.iter().find(|it| it.trigger == trigger && it.call.types == call.types) {
                return Ok(found.clone());
            }
        } else if all.len() >= FUNCTIONS_MAX {
            all.clear();
        }
        let compiled = Rc::new(Compiled::new(cx, call, trigger)?);
        all_of(cx).entry(call.function.oid).or_default().push(compiled.clone());
        Ok(compiled)
    }

    fn new(cx: &Context, call: &StoredCall, trigger: Option<Oid>) -> Result<Compiled> {
        let (function, mut variables) = (&call.function, Vec::new());
        if let Body::Aggregate(aggregate) = &function.body {
            variables.push(call.actual(aggregate.state));
        }
        variables.extend(function.variables().map(|it| call.actual(it.ty)));
        variables.extend(function.is_plpgsql().then_some(Declared::from(Type::BOOL)));
        let of_trigger = TRIGGER_VARIABLES.iter().filter(|_| trigger.is_some());
        variables.extend(of_trigger.map(|(_, ty)| if *ty == Type::RECORD { call.result } else { (*ty).into() }));
        let (code, given) = (function.code(cx.session)?, variables.len());
        for declared in &code.variables {
            let known = |names: &[String]| variable_type(cx, (&code, declared.scope), &variables, names);
            let resolved = resolve_variable_type(cx, &declared.ty, known).map_err(|mut error| {
                error.position = None;
                error.called_from(format_args!("compilation of PL/pgSQL function \"{}\"", function.name))
            });
            variables.push(resolved?);
        }
        let sites = (0..code.sql_count).map(|_| RefCell::default()).collect();
        Ok(Compiled { call: call.clone(), trigger, schema: Arc::downgrade(&cx.schema), code, variables, given, sites })
    }
}

/// The type of a variable or of its field.
fn variable_type(
    cx: &Context,
    (code, scope): (&Code, Scope),
    types: &[Declared],
    names: &[String],
) -> Option<Declared> {
    let numbered = names[0].strip_prefix('$').and_then(|number| number.parse::<usize>().ok()?.checked_sub(1));
    let found = code.visible(scope).find_map(|it| match names {
        [label, name] if (label, name) == (&it.label, &it.name) => Some((it.variable, None)),
        [name] | [name, _] if *name == it.name => Some((it.variable, names.get(1))),
        _ => None,
    });
    match found.or(numbered.map(|variable| (variable, None)))? {
        (variable, None) => types.get(variable).copied(),
        (variable, Some(field)) => {
            cx.schema.attributes(types.get(variable)?.ty).find(|it| it.name == *field).map(Column::declared)
        }
    }
}
