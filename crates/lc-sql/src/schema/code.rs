//! The descriptors of functions, triggers and policies.

use std::sync::{Arc, OnceLock};

use lc_sql_syntax::ast::plpgsql::Code;
use lc_sql_syntax::ast::{Deferral, Event, ParameterMode, Privilege, Timing, TriggerMode};
use lc_sql_types::{Type, Volatility};

use super::{ColumnId, Declared, Expression, Header, Object, Oid, View};

/// A function, procedure or aggregate.
#[derive(Clone, Debug)]
pub(crate) struct Function {
    pub header: Header,
    pub is_procedure: bool,
    pub parameters: Vec<Parameter>,
    /// `record` if there are several output parameters.
    pub result: Declared,
    pub returns_set: bool,
    pub body: Body,
    pub volatility: Volatility,
    /// Whether the body is one immutable expression. PostgreSQL inlines such a function, so indexes may call it.
    pub has_immutable_body: bool,
    pub is_strict: bool,
    /// `SECURITY DEFINER`.
    pub is_definer: bool,
    /// Whether `PUBLIC` has `EXECUTE`. The ACL has the other grants.
    pub is_public: bool,
    /// The settings that hold while it runs.
    pub settings: Vec<(String, String)>,
    /// `COST` and the like, which only the catalog shows.
    pub hints: Vec<(String, String)>,
    pub parsed: ParsedBody,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Parameter {
    /// Empty if it has none.
    pub name: String,
    pub mode: ParameterMode,
    pub ty: Declared,
    pub default: Option<Expression>,
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    Sql(String),
    Plpgsql(String),
    /// `RETURN` or `BEGIN ATOMIC`. Its names are qualified, and follow renames.
    Query(Expression),
    Aggregate(Aggregate),
}

/// Its queries call one function each, with the state as `$1`.
#[derive(Clone, Debug)]
pub(crate) struct Aggregate {
    pub transition: Expression,
    pub is_transition_strict: bool,
    pub finish: Option<Expression>,
    pub state: Declared,
    pub initial: Option<String>,
}

/// The syntax tree of a body, once it has been needed.
#[derive(Debug, Default)]
pub(crate) struct ParsedBody(pub OnceLock<Arc<Code>>);

impl Clone for ParsedBody {
    /// A function is cloned in order to be changed, so the clone starts empty.
    fn clone(&self) -> Self {
        Self::default()
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Trigger {
    pub oid: Oid,
    pub name: String,
    pub timing: Timing,
    pub events: Vec<Event>,
    /// `UPDATE OF`.
    pub columns: Vec<ColumnId>,
    pub for_each_row: bool,
    /// Its columns are qualified with `old` or `new`.
    pub condition: Option<Expression>,
    pub function: Oid,
    pub arguments: Vec<String>,
    pub old_table: Option<String>,
    pub new_table: Option<String>,
    /// Only a constraint trigger has one.
    pub deferral: Option<Deferral>,
    pub mode: TriggerMode,
    pub comment: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RowSecurity {
    pub is_enabled: bool,
    /// The policies also apply to the owners.
    pub is_forced: bool,
    /// In the order of their names.
    pub policies: Vec<Policy>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Policy {
    pub oid: Oid,
    pub name: String,
    pub is_restrictive: bool,
    /// `None` is `ALL`.
    pub command: Option<Privilege>,
    /// Empty for `PUBLIC`.
    pub roles: Vec<String>,
    /// Each is the view `SELECT FROM table WHERE condition` with the policy's oid, and so survives renames as views do.
    pub using: Option<Arc<View>>,
    pub check: Option<Arc<View>>,
    pub comment: Option<String>,
}

impl Policy {
    pub fn conditions(&self) -> impl Iterator<Item = &Arc<View>> {
        self.using.iter().chain(&self.check)
    }
}

impl Function {
    /// One without parameters that anybody may call.
    pub fn procedure(header: Header, body: Body) -> Function {
        Function {
            header,
            is_procedure: true,
            parameters: Vec::new(),
            result: Type::VOID.into(),
            returns_set: false,
            body,
            volatility: Volatility::Volatile,
            is_strict: false,
            has_immutable_body: false,
            is_definer: false,
            is_public: true,
            settings: Vec::new(),
            hints: Vec::new(),
            parsed: ParsedBody::default(),
        }
    }

    pub fn inputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|it| it.mode.is_input())
    }

    pub fn outputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|it| it.mode.is_output())
    }

    /// The parameters that a call lists. `CALL` has a placeholder for each output.
    pub fn arguments(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|it| it.mode.is_input() || self.is_procedure)
    }

    /// The types that tell it from the others of its name.
    pub fn identity(&self) -> Vec<Type> {
        self.inputs().map(|it| it.ty.named()).collect()
    }

    pub fn is_aggregate(&self) -> bool {
        matches!(self.body, Body::Aggregate(_))
    }

    pub fn noun(&self) -> &'static str {
        match self.body {
            Body::Aggregate(_) => "aggregate",
            _ if self.is_procedure => "procedure",
            _ => "function",
        }
    }

    pub fn types(&self) -> impl Iterator<Item = &Declared> {
        let state = if let Body::Aggregate(it) = &self.body { Some(&it.state) } else { None };
        self.parameters.iter().map(|it| &it.ty).chain([&self.result]).chain(state)
    }

    /// The objects without which it cannot exist.
    pub fn needs(&self) -> Vec<Oid> {
        let queries = match &self.body {
            Body::Query(query) => vec![query],
            Body::Aggregate(it) => it.finish.iter().chain([&it.transition]).collect(),
            Body::Sql(_) | Body::Plpgsql(_) => Vec::new(),
        };
        let texts = self.parameters.iter().flat_map(|it| &it.default).chain(queries);
        let types = self.types().filter_map(|ty| ty.named().definition());
        texts.flat_map(|text| text.objects.iter().copied()).chain(types).collect()
    }
}

impl Object {
    pub fn triggers(&self) -> &[Trigger] {
        match self {
            Self::Table(table) => &table.triggers,
            Self::View(view) => &view.triggers,
            _ => &[],
        }
    }

    pub fn triggers_mut(&mut self) -> Option<&mut Vec<Trigger>> {
        match self {
            Self::Table(table) => Some(&mut Arc::make_mut(table).triggers),
            Self::View(view) => Some(&mut Arc::make_mut(view).triggers),
            _ => None,
        }
    }

    /// The query and the sources of a view, which may be materialized.
    pub fn view_query(&self) -> Option<&super::View> {
        match self {
            Self::View(view) => Some(view),
            Self::Table(table) => table.materialized.as_ref().map(|it| &*it.view),
            _ => None,
        }
    }

    pub fn policies(&self) -> &[Policy] {
        if let Self::Table(table) = self { &table.security.policies } else { &[] }
    }

    pub fn policies_mut(&mut self) -> Option<&mut Vec<Policy>> {
        if let Self::Table(table) = self { Some(&mut Arc::make_mut(table).security.policies) } else { None }
    }
}

impl Header {
    /// The header of an object that is not stored.
    pub fn without_grants(oid: Oid, namespace: Oid, name: &str, owner: &str) -> Header {
        let (name, owner) = (name.to_owned(), owner.to_owned());
        Header { oid, namespace, name, owner, grant_id: 0, comment: None, owner_key: 0, created_ms: 0 }
    }
}
