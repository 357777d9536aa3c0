//! Window functions, their windows and their frames.

use lc_sql_syntax::ast::{self, FrameBound, FrameExclusion, FrameUnit};
use lc_sql_types::{Coercion, Collation, Error, Result, Type, bail, can_cast, error};

use super::Binder;
use super::expr::refuse_sets;
use crate::expr::{Clause, Expr};
use crate::plan::node::{Edge, Frame, SortKey, Window, WindowCall, WindowFunction};

impl Binder<'_, '_> {
    pub(super) fn name_windows(&mut self, windows: &[(String, ast::Window)]) -> Result<()> {
        for (name, window) in windows {
            self.count_operator()?;
            if self.level.named_windows.iter().any(|(other, _)| other == name) {
                return Err(error!(WINDOWING_ERROR, "window \"{name}\" is already defined").at(window.pos.0));
            }
            let complete = self.inherit(window).map_err(|error| error.at(window.pos.0))?;
            self.window(&complete)?;
            self.level.named_windows.push((name.clone(), complete));
        }
        Ok(())
    }

    /// Completes a window with the clauses of the one that it extends.
    fn inherit(&self, window: &ast::Window) -> Result<ast::Window> {
        let Some(name) = &window.base else { return Ok(window.clone()) };
        let Some((_, base)) = self.level.named_windows.iter().find(|(other, _)| other == name) else {
            bail!(UNDEFINED_OBJECT, "window \"{name}\" does not exist");
        };
        if window.bare {
            return Ok(base.clone());
        } else if !window.partition_by.is_empty() {
            bail!(WINDOWING_ERROR, "cannot override PARTITION BY clause of window \"{name}\"");
        } else if !window.order_by.is_empty() && !base.order_by.is_empty() {
            bail!(WINDOWING_ERROR, "cannot override ORDER BY clause of window \"{name}\"");
        } else if base.frame.is_some() {
            bail!(WINDOWING_ERROR, "cannot copy window \"{name}\" because it has a frame clause");
        }
        let order_by = [&base.order_by[..], &window.order_by].concat();
        Ok(ast::Window { partition_by: base.partition_by.clone(), order_by, ..window.clone() })
    }

    pub(super) fn window_call(
        &mut self,
        call: &ast::Call,
        function: WindowFunction,
        args: Vec<Expr>,
        result: Type,
    ) -> Result<Expr> {
        let Some(over) = &call.over else {
            bail!(WRONG_OBJECT_TYPE, "window function {} requires an OVER clause", call.name.name);
        };
        if call.distinct || !call.order_by.is_empty() {
            return Err(Error::unsupported("DISTINCT or ORDER BY in the call of a window function"));
        } else if call.filter.is_some() && !matches!(function, WindowFunction::Aggregate(_)) {
            return Err(Error::unsupported("FILTER for a window function that is not an aggregate"));
        }
        for arg in &args {
            refuse_sets(arg, "window function calls")?;
            if let Some(inner) = self.level.find_window_call(arg) {
                return Err(error!(WINDOWING_ERROR, "window function calls cannot be nested").at(inner.pos));
            }
        }
        if self.level.clause != Clause::Select {
            bail!(WINDOWING_ERROR, "window functions are not allowed in {}", self.level.clause.name());
        }
        self.count_operator()?;
        let (window, frame) =
            self.inherit(over).and_then(|over| self.window(&over)).map_err(|error| error.at(over.pos.0))?;
        let collation = if Collation::applies_to(result) { Expr::common_collation(&args) } else { Default::default() };
        let bound = WindowCall { function, result, args, filter: self.call_filter(call)?, frame };
        let slot = self.allocate(1);
        let windows = &mut self.level.windows;
        let same = windows.iter().position(|other| other.partition == window.partition && other.order == window.order);
        let index = same.unwrap_or(windows.len());
        windows.extend(same.is_none().then_some(window));
        let earlier = windows[index].calls.iter().find(|(_, other)| *other == bound).map(|(slot, _)| *slot);
        windows[index].calls.extend(earlier.is_none().then_some((slot, bound)));
        Ok(Expr::slot(earlier.unwrap_or(slot), result).with_collation(collation))
    }

    fn window(&mut self, window: &ast::Window) -> Result<(Window, Frame)> {
        let mut order = self.in_clause(Clause::Window, |binder| binder.sort_keys(&window.order_by))?;
        let mut partition = self.in_clause(Clause::Window, |binder| binder.exprs(&window.partition_by))?;
        partition.iter_mut().try_for_each(|key| self.comparable(key, "equality"))?;
        let partition = partition.into_iter().map(super::collation::for_equality).collect::<Result<_>>()?;
        let frame = match window.frame.as_deref() {
            None => Frame {
                unit: FrameUnit::Range,
                edges: [Edge::Unbounded, Edge::Current],
                exclusion: FrameExclusion::NoOthers,
            },
            Some(frame) if frame.unit == FrameUnit::Groups && order.is_empty() => {
                bail!(WINDOWING_ERROR, "GROUPS mode requires an ORDER BY clause")
            }
            Some(ast::Frame { unit, start, end, exclusion }) => {
                let edges = [self.edge(start, *unit, &mut order)?, self.edge(end, *unit, &mut order)?];
                Frame { unit: *unit, edges, exclusion: *exclusion }
            }
        };
        Ok((Window { partition, order: self.keys_in_order(order)?, calls: vec![], saved: vec![] }, frame))
    }

    fn edge(&mut self, bound: &FrameBound, unit: FrameUnit, order: &mut [SortKey]) -> Result<Edge> {
        let (offset, preceding) = match bound {
            FrameBound::UnboundedPreceding | FrameBound::UnboundedFollowing => return Ok(Edge::Unbounded),
            FrameBound::CurrentRow => return Ok(Edge::Current),
            FrameBound::Preceding(offset) => (offset, true),
            FrameBound::Following(offset) => (offset, false),
        };
        let offset = self.invariant(offset, Clause::Frame)?;
        if unit != FrameUnit::Range {
            return Ok(Edge::Offset { offset: self.require(offset, Type::INT8, "ROWS")?, preceding, target: None });
        }
        let [key] = order else {
            bail!(WINDOWING_ERROR, "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column");
        };
        // The key is widened to a type that is closed under adding the offset.
        let types = match key.expr.ty {
            Type::INT2 | Type::INT4 | Type::INT8 => Some((Type::INT8, Type::INT8)),
            Type::FLOAT4 | Type::FLOAT8 => Some((Type::FLOAT8, Type::FLOAT8)),
            Type::NUMERIC => Some((Type::NUMERIC, Type::NUMERIC)),
            Type::DATE | Type::TIMESTAMP => Some((Type::TIMESTAMP, Type::INTERVAL)),
            Type::TIMESTAMPTZ => Some((Type::TIMESTAMPTZ, Type::INTERVAL)),
            Type::TIME | Type::INTERVAL => Some((Type::INTERVAL, Type::INTERVAL)),
            _ => None,
        };
        let Some((key_type, offset_type)) = types.filter(|types| can_cast(offset.ty, types.1, Coercion::Implicit))
        else {
            return Err(Error::unsupported(format!(
                "RANGE with column type {} and offset type {}",
                key.expr.ty, offset.ty
            ))
            .at(offset.pos));
        };
        key.expr = self.convert(key.expr.clone(), key_type)?;
        let offset = self.convert(offset, offset_type)?;
        let symbol = if preceding == key.order.descending { "+" } else { "-" };
        let target = self.operator(symbol, vec![key.expr.clone(), offset.clone()], offset.pos)?;
        Ok(Edge::Offset { offset, preceding, target: Some(Box::new(target)) })
    }
}
