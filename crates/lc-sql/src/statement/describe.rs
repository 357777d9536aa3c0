//! Describes a plan in PostgreSQL's terms, for `EXPLAIN`.

use std::collections::{BTreeMap, BTreeSet};

use lc_sql_syntax::ast::SetOperator;
use lc_sql_types::{Comparison, Result, Value, quote_literal};

use super::route::home_regions;
use crate::exec::{Cursor, Machine};
use crate::expr::{Expr, Op, Slot};
use crate::plan::Program;
use crate::plan::node::{Combine, Estimate, Hash, Join, Node, Scan, SortKey, Step, Subplan, Usage, WindowFunction};
use crate::plan::regions::TableUse;

/// A computed value is shown as its expression up to this length, and otherwise by its number.
const NAME_BYTES_MAX: usize = 200;

/// One node of the output.
#[derive(Default)]
pub(super) struct Entry<'a> {
    /// The first line of the text format, and the same facts for JSON.
    pub title: String,
    pub identity: Vec<(&'static str, String)>,
    pub details: Vec<(&'static str, Vec<String>)>,
    /// The name of the subplan whose root this is.
    pub subplan: Option<String>,
    pub estimate: Estimate,
    pub cursor: Option<&'a Cursor>,
    pub children: Vec<Entry<'a>>,
}

struct Describer<'a, 'c> {
    m: &'a Machine<'a, 'c>,
    names: BTreeMap<Slot, String>,
    /// The regions that each scan may read, by its first slot and its table.
    regions: BTreeMap<(Slot, u32), Vec<String>>,
    /// The subplans that the current node mentions, with their names, and all that have been described.
    mentioned: Vec<(usize, String)>,
    described: BTreeSet<usize>,
}

pub(super) fn describe<'a>(
    program: &Program,
    cursor: &'a Cursor,
    m: &'a mut Machine,
    verbose: bool,
) -> Result<Entry<'a>> {
    let (main, mut regions) = (&program.main, BTreeMap::new());
    for used in &program.uses {
        if let TableUse::Read { scan, .. } = used {
            let partitions = m.scanned_partitions(scan, true)?;
            regions.insert((scan.first, scan.table.oid), home_regions(&m.cx.schema, partitions));
        }
    }
    let mut describer = Describer { m, regions, names: BTreeMap::new(), mentioned: vec![], described: BTreeSet::new() };
    let mut root = describer.subplan(main, cursor)?;
    if verbose {
        root.detail("Output", describer.list(&main.outputs));
    }
    let writes = (0..m.subplans.len()).filter(|id| m.subplans[*id].usage == Usage::Write);
    describer.mentioned.extend(writes.map(|id| (id, format!("CTE {}", id + 1))));
    describer.with_subplans(root)
}

impl Entry<'_> {
    fn new(kind: &str) -> Self {
        Entry { title: kind.to_owned(), identity: vec![("Node Type", kind.to_owned())], ..Entry::default() }
    }

    /// The rows per run that failed the filter, if any did.
    pub fn rejected(&self) -> Option<u64> {
        self.cursor.filter(|cursor| cursor.rejected > 0).map(|cursor| (cursor.rejected + cursor.runs / 2) / cursor.runs)
    }

    fn on(mut self, field: &'static str, name: &str, alias: &str) -> Self {
        self.title += &if name == alias { format!(" on {name}") } else { format!(" on {name} {alias}") };
        self.identity.extend([(field, name.to_owned()), ("Alias", alias.to_owned())]);
        self
    }

    fn detail(&mut self, name: &'static str, items: Vec<String>) {
        self.details.extend((!items.is_empty()).then_some((name, items)));
    }

    fn with(mut self, name: &'static str, items: Vec<String>) -> Self {
        self.detail(name, items);
        self
    }
}

fn symbol(comparison: Comparison) -> &'static str {
    match comparison {
        Comparison::Eq => "=",
        Comparison::Ne => "<>",
        Comparison::Lt => "<",
        Comparison::Le => "<=",
        Comparison::Gt => ">",
        Comparison::Ge => ">=",
    }
}

/// A condition with its result, or the `ELSE` result.
fn branch(parts: &[String]) -> String {
    format!("{} {} ", if parts.len() == 2 { "WHEN" } else { "ELSE" }, parts.join(" THEN "))
}

fn conjunction(terms: Vec<String>) -> Vec<String> {
    if terms.len() > 1 { vec![format!("({})", terms.join(" AND "))] } else { terms }
}

impl<'a> Describer<'a, '_> {
    fn subplan(&mut self, subplan: &Subplan, cursor: &'a Cursor) -> Result<Entry<'a>> {
        let root = self.node(&subplan.node, Some(cursor))?;
        self.list(&subplan.outputs);
        self.with_subplans(root)
    }

    fn with_subplans(&mut self, mut entry: Entry<'a>) -> Result<Entry<'a>> {
        for (id, name) in std::mem::take(&mut self.mentioned) {
            if self.described.insert(id) {
                entry.children.push(Entry {
                    subplan: Some(name),
                    ..self.subplan(&self.m.subplans[id], &self.m.vars.subplans[id].cursor)?
                });
            }
        }
        Ok(entry)
    }

    fn node(&mut self, node: &Node, cursor: Option<&'a Cursor>) -> Result<Entry<'a>> {
        self.m.cx.check_interrupts()?;
        let mut children = Vec::new();
        for (index, input) in node.inputs.iter().enumerate() {
            if !matches!((&node.step, &input.step), (Step::Functions(_), Step::Unit)) {
                children.push(self.node(input, cursor.and_then(|cursor| cursor.inputs.get(index)))?);
            }
        }
        self.name_slots(&node.step);
        let mut entry = self.step(node).with("Filter", conjunction(self.list(&node.filter)));
        if matches!(node.step, Step::Map(_)) && node.filter.is_empty() {
            entry = children.remove(0);
        } else {
            entry.children.extend(children);
            (entry.estimate, entry.cursor) = (node.estimate, cursor);
        }
        self.with_subplans(entry)
    }

    fn name_slots(&mut self, step: &Step) {
        let mut names = Vec::new();
        let numbered =
            |slots: &[Slot]| slots.iter().zip(1..).map(|(slot, number)| (*slot, format!("column{number}"))).collect();
        match step {
            Step::Scan(scan) => names
                .extend((scan.first..).zip(scan.table.columns.iter().map(|it| format!("{}.{}", scan.alias, it.name)))),
            Step::System(scan) => {
                names.extend((scan.first..).zip(scan.table.columns.iter().map(|it| format!("{}.{}", scan.alias, it.0))))
            }
            Step::Values { slots, .. } | Step::Cte { slots, .. } | Step::WorkTable { slots, .. } => {
                names = numbered(slots)
            }
            Step::Combine(combine) => {
                let sources: Vec<_> = combine.sources.iter().map(|source| self.list(source)).collect();
                names.extend(combine.slots.iter().copied().zip(sources.into_iter().flatten()));
            }
            Step::Functions(functions) => {
                names.extend(functions.calls.iter().map(|(call, slots)| (slots[0], self.expr(call))))
            }
            Step::Map(values) => names.extend(values.iter().map(|(slot, value)| (*slot, self.expr(value)))),
            Step::Aggregate(aggregate) => {
                names.extend(
                    aggregate.keys.iter().chain(&aggregate.dependents).map(|(slot, value)| (*slot, self.expr(value))),
                );
                for (slot, call) in &aggregate.calls {
                    let args = if call.args.is_empty() { "*".to_owned() } else { self.list(&call.args).join(", ") };
                    names.push((*slot, format!("{}({args})", call.callee.function.signature.name)));
                }
            }
            Step::Window(window) => {
                for (slot, call) in &window.calls {
                    let name = if let WindowFunction::Aggregate(callee) = &call.function {
                        callee.function.signature.name
                    } else {
                        "window"
                    };
                    names.push((*slot, format!("{name}({}) OVER (?)", self.list(&call.args).join(", "))));
                }
            }
            Step::Modify(modify) => names.extend(
                (modify.first..)
                    .zip(modify.table.columns.iter().map(|it| format!("{}.{}", modify.table.name, it.name))),
            ),
            _ => {}
        }
        self.names.extend(names.into_iter().filter(|(_, name)| name.len() <= NAME_BYTES_MAX));
    }

    fn step(&mut self, node: &Node) -> Entry<'a> {
        match &node.step {
            Step::Unit | Step::Map(_) => Entry::new("Result"),
            Step::Gate(conditions) => Entry::new("Result").with("One-Time Filter", conjunction(self.list(conditions))),
            Step::Values { rows, .. } if rows.is_empty() => {
                Entry::new("Result").with("One-Time Filter", vec!["false".to_owned()])
            }
            Step::Values { .. } => Entry::new("Values Scan"),
            Step::Scan(scan) => self.scan(scan),
            Step::System(scan) => {
                let key = scan.key.iter().map(|(position, _)| scan.table.columns[*position].0.to_owned()).collect();
                Entry::new("Catalog Scan").on("Relation Name", scan.table.name, &scan.alias).with("Lookup Key", key)
            }
            Step::Cte { id, name, .. } => {
                self.mentioned.push((*id, format!("CTE {name}")));
                Entry::new("CTE Scan").on("CTE Name", name, name)
            }
            Step::WorkTable { .. } => Entry::new("WorkTable Scan"),
            Step::Functions(functions) => {
                let kind = if matches!(node.inputs[0].step, Step::Unit) { "Function Scan" } else { "ProjectSet" };
                Entry::new(kind).with("Function Call", self.list(functions.calls.iter().map(|(call, _)| call)))
            }
            Step::Join(join) => self.join(join, &node.inputs[1].step),
            Step::Hash(hash) if hash.lazy => Entry::new("Hash On Rescan").with("Hash Cond", self.hash_condition(hash)),
            Step::Hash(hash) => Entry::new(if hash.keys.is_empty() { "Materialize" } else { "Hash" }),
            Step::Aggregate(aggregate) if aggregate.keys.is_empty() => Entry::new("Aggregate"),
            Step::Aggregate(aggregate) => {
                let title = if aggregate.presorted.is_empty() { "HashAggregate" } else { "GroupAggregate" };
                let entry = Entry { title: title.to_owned(), ..Entry::new("Aggregate") };
                entry.with("Group Key", self.list(aggregate.keys.iter().map(|(_, key)| key)))
            }
            Step::Window(_) => Entry::new("WindowAgg"),
            Step::Sort(sort) => {
                let entry = Entry::new(if sort.presorted > 0 { "Incremental Sort" } else { "Sort" })
                    .with("Sort Key", sort.keys.iter().map(|key| self.sort_key(key)).collect())
                    .with("Presorted Key", self.list(sort.keys[..sort.presorted].iter().map(|key| &key.expr)));
                entry.with("Sort Method", sort.top.iter().take(1).map(|_| "top-N".to_owned()).collect())
            }
            Step::Distinct(keys) => Entry::new("Unique").with("Group Key", self.list(keys)),
            Step::Limit(_) => Entry::new("Limit"),
            Step::Combine(Combine { recursion: Some(_), .. }) => Entry::new("Recursive Union"),
            Step::Combine(Combine { order, .. }) if !order.is_empty() => {
                Entry::new("Merge Append").with("Sort Key", order.iter().map(|key| self.sort_key(key)).collect())
            }
            Step::Combine(Combine { op: SetOperator::Union, all: true, .. }) => Entry::new("Append"),
            Step::Combine(Combine { op, all, .. }) => {
                Entry { title: format!("HashSetOp {op:?}{}", if *all { " All" } else { "" }), ..Entry::new("SetOp") }
            }
            Step::Lock(_) => Entry::new("LockRows"),
            Step::Modify(modify) => {
                self.list(modify.values.iter().map(|(_, value)| value));
                let mut entry = Entry { title: format!("{:?}", modify.change), ..Entry::new("ModifyTable") };
                entry.identity.push(("Operation", entry.title.clone()));
                let action = modify
                    .conflict
                    .iter()
                    .map(|conflict| if conflict.values.is_empty() { "NOTHING" } else { "UPDATE" }.to_owned());
                entry
                    .on("Relation Name", &modify.table.name, &modify.table.name)
                    .with("Conflict Resolution", action.collect())
            }
        }
    }

    fn scan(&mut self, scan: &Scan) -> Entry<'a> {
        let mut paths = Vec::new();
        for path in &scan.paths {
            let is_covered = path.covering.is_some();
            let (mut entry, name) = (
                Entry::new(if is_covered { "Index Only Scan" } else { "Index Scan" }),
                &scan.table.indexes[path.index].name,
            );
            entry.title += &format!("{} using {name}", if path.backward { " Backward" } else { "" });
            entry.identity.extend([
                ("Index Name", name.clone()),
                ("Scan Direction", if path.backward { "Backward" } else { "Forward" }.to_owned()),
            ]);
            paths.push(entry.with("Index Cond", conjunction(self.list(&path.conditions))));
        }
        let entry = match paths.len() {
            0 => Entry::new("Seq Scan"),
            1 => paths.remove(0),
            _ => Entry::new("Index Union").with(
                "Index Name",
                scan.paths.iter().map(|path| scan.table.indexes[path.index].name.clone()).collect(),
            ),
        };
        let regions = self.regions.get(&(scan.first, scan.table.oid)).cloned().unwrap_or_default();
        let label = if regions.len() > 1 && scan.is_narrowed_late() { "Partitions If Needed" } else { "Partitions" };
        entry.on("Relation Name", &scan.table.name, &scan.alias).with(label, regions)
    }

    fn join(&mut self, join: &Join, inner: &Step) -> Entry<'a> {
        let mut entry = match inner {
            Step::Hash(hash) if !hash.lazy && !hash.keys.is_empty() => {
                Entry::new("Hash Join").with("Hash Cond", self.hash_condition(hash))
            }
            _ => Entry::new("Nested Loop"),
        };
        let kind = [["Inner", "Right"], ["Left", "Full"]][usize::from(join.keeps[0])][usize::from(join.keeps[1])];
        if kind != "Inner" {
            entry.title = format!("{} {kind} Join", entry.title.trim_end_matches(" Join"));
        }
        entry.identity.push(("Join Type", kind.to_owned()));
        entry.with("Join Filter", conjunction(self.list(&join.condition)))
    }

    fn hash_condition(&mut self, hash: &Hash) -> Vec<String> {
        conjunction(
            hash.probes
                .iter()
                .zip(&hash.keys)
                .map(|(probe, key)| format!("({} = {})", self.expr(probe), self.expr(key)))
                .collect(),
        )
    }

    fn sort_key(&mut self, SortKey { expr, order }: &SortKey) -> String {
        self.expr(expr)
            + [["", " NULLS FIRST"], [" DESC NULLS LAST", " DESC"]][usize::from(order.descending)]
                [usize::from(order.nulls_first)]
    }

    fn list<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) -> Vec<String> {
        exprs.into_iter().map(|expr| self.expr(expr)).collect()
    }

    fn expr(&mut self, expr: &Expr) -> String {
        let args = self.list(&expr.args);
        let (infix, call) = (
            |symbol: &str| format!("({})", args.join(&format!(" {symbol} "))),
            |name: &str| format!("{name}({})", args.join(", ")),
        );
        match &expr.op {
            Op::Constant(Value::Null) => "NULL".to_owned(),
            Op::Constant(Value::Bool(value)) => value.to_string(),
            Op::Constant(Value::Int(value)) if expr.ty.is_integer() => value.to_string(),
            Op::Constant(value) => format!(
                "{}::{}",
                quote_literal(&value.to_text(expr.ty, self.m.cx).unwrap_or_default()),
                expr.ty.display(self.m.cx)
            ),
            Op::Parameter(index) => format!("${}", index + 1),
            Op::Slot(number) | Op::Column(number) => {
                self.names.get(number).cloned().unwrap_or_else(|| format!("value{number}"))
            }
            Op::Call(callee) | Op::Variadic(callee) => match callee.function.signature.name {
                symbol if args.len() == 2 && !symbol.contains(char::is_alphabetic) => infix(symbol),
                name => call(name),
            },
            Op::Routine(routine) => call(routine.name),
            Op::Stored(stored) => call(&stored.function.name),
            Op::Transition(is_new) => if *is_new { "NEW TABLE" } else { "OLD TABLE" }.to_owned(),
            Op::Compare(comparison) => infix(symbol(*comparison)),
            Op::Cast { .. } | Op::SourceBound { .. } | Op::JsonRecord(_) => {
                format!("({})::{}", args[0], expr.ty.display(self.m.cx))
            }
            Op::Typmod { .. } => format!("({})::{}", args[0], expr.ty.format(expr.typmod)),
            Op::And => infix("AND"),
            Op::Or => infix("OR"),
            Op::Not => format!("(NOT {})", args[0]),
            Op::Is { test, negated } => {
                format!("({} IS {}{})", args[0], if *negated { "NOT " } else { "" }, format!("{test:?}").to_uppercase())
            }
            Op::Distinct(_) => infix("IS DISTINCT FROM"),
            Op::NullIf(_) => call("NULLIF"),
            Op::Quantified(callee, quantifier) => format!(
                "({} {} {} ({}))",
                args[0],
                callee.function.signature.name,
                format!("{quantifier:?}").to_uppercase(),
                args[1]
            ),
            Op::Member | Op::RowMember => format!("({} = ANY ({}))", args[0], args[1]),
            Op::Case => format!("CASE {}END", args.chunks(2).map(branch).collect::<String>()),
            Op::Let => args[1].replacen("CASE", &format!("CASE {}", args[0]), 1),
            Op::Operand => "?".to_owned(),
            Op::Coalesce => call("COALESCE"),
            Op::Greatest(_) => call("GREATEST"),
            Op::Least(_) => call("LEAST"),
            Op::SortKey(order) => format!("{} COLLATE \"{}\"", args[0], self.m.cx.schema.name_of_collation(*order).1),
            Op::Array => format!("ARRAY[{}]", args.join(", ")),
            Op::Row(_) => call("ROW"),
            Op::Field(index) | Op::SetField(index) => format!("({}).f{}", args[0], index + 1),
            Op::Element | Op::SetElement => format!("{}[{}]", args[0], args[1..].join("][")),
            Op::Slice => format!("{}[{}]", args[0], args[1..].join(":")),
            Op::Subquery { id, .. } => {
                self.names.extend(self.m.subplans[*id].inputs.iter().copied().zip(args));
                self.mentioned.push((*id, format!("SubPlan {}", id + 1)));
                format!("(SubPlan {})", id + 1)
            }
            Op::RowVersion { .. } => "xmin".to_owned(),
            Op::Leaf(_) => "tableoid".to_owned(),
            Op::MayMatch(_) => call("may_match"),
            Op::Conform { .. } | Op::Stack | Op::Once(_) | Op::Sorted | Op::SortedRows => args.concat(),
        }
    }
}
