//! The plans of one statement for different values of its parameters.

use std::collections::VecDeque;
use std::sync::Arc;

use lc_sql_syntax::ast::Statement;
use lc_sql_types::{Result, Value};
use parking_lot::Mutex;

use super::Plan;
use crate::context::Context;
use crate::plan::Signature;

const PLANS_MAX: usize = 8;

pub(super) struct Variants {
    statement: Statement,
    /// Oldest first.
    plans: Mutex<VecDeque<(Signature, Arc<Plan>)>>,
}

impl Variants {
    pub fn new(statement: &Statement) -> Variants {
        Variants { statement: statement.clone(), plans: Mutex::default() }
    }
}

impl Plan {
    /// The plan to run with these values in place of a current one. It may be wrong for other values.
    #[inline]
    pub fn for_values(self: Arc<Plan>, cx: &mut Context, parameters: &[Value]) -> Result<Arc<Plan>> {
        let Some(Variants { statement, plans }) = self.variants.as_deref() else { return Ok(self) };
        let Some(signature) = self.program.signature(cx, parameters)? else { return Ok(self) };
        let known = plans.lock().iter().find(|(known, _)| *known == signature).map(|(_, plan)| plan.clone());
        if let Some(plan) = known
            && plan.is_current(cx)?
        {
            return Ok(plan);
        }
        let hints = self.program.hints(&signature, parameters);
        let plan = Arc::new(Plan::new(cx, statement, (&self.parameters, false), self.names.clone(), &hints)?);
        let mut plans = plans.lock();
        plans.retain(|(known, _)| *known != signature);
        if plans.len() == PLANS_MAX {
            plans.pop_front();
        }
        plans.push_back((signature, plan.clone()));
        Ok(plan)
    }
}
