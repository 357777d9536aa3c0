//! The SQL parser, for the grammar of PostgreSQL 15 and CockroachDB's clauses about regions.
//!
//! In:    the text of statements.
//! Out:   a syntax tree with positions, of bounded size and height; text that parses to the same tree.
//! Never: the meaning of a name or the type of an expression (lc-sql); backtracking.
//! Proof: tests/sql_syntax; tests/sql/cases/syntax.sql compares errors and their positions with PostgreSQL.
//! Start: [`ast::Statement`], then [`parse_script`] and parser/statement.rs.

pub mod ast;
mod budget;
mod lexer;
mod parser;
mod print;
pub mod visit;

use std::ops::Range;

pub use lc_sql_types::quote_ident;
use lc_sql_types::{Error, Result, SqlState};

use crate::ast::{Expr, Name, Pos, Query, Statement, TypeName};
pub use crate::budget::Reserve;
pub use crate::lexer::normalize;
use crate::parser::Parser;
pub use crate::parser::{parse_plpgsql, parse_sql_function};

/// The levels that a statement may have. Each operator of `a + b + c` is a level, and so is each join or `UNION`;
/// a chain of `AND` or of `OR` is a single one.
pub const DEPTH_MAX: usize = 1000;
/// The printer adds parentheses, and whatever was accepted must still parse once it has been printed and stored.
const PRINTED_DEPTH_MAX: usize = 4 * DEPTH_MAX;

/// The statements of one text.
#[derive(Debug)]
pub struct Script {
    /// Each statement, with its bytes in the text.
    pub statements: Vec<(Statement, Range<usize>)>,
    /// For each statement, the unqualified names of the relations and CTEs that it reads or writes. The names of the
    /// functions that it calls are among them, and end with `()`.
    pub tables: Vec<Vec<String>>,
    /// The names of all CTEs.
    pub ctes: Vec<String>,
    /// An estimate of the memory that the statements take.
    pub tree_bytes: usize,
    /// Each identifier that was too long, and what remains of it.
    pub truncated: Vec<(String, String)>,
}

/// Parses statements that are separated by semicolons. Calls `reserve` before it takes much memory.
pub fn parse_script(text: &str, reserve: &mut Reserve) -> Result<Script> {
    Parser::run(text, DEPTH_MAX, reserve, |parser| parser.script())
}

/// Like [`parse_script`], with only the statements as the result, and no limit on memory.
pub fn parse(text: &str) -> Result<Vec<Statement>> {
    Ok(parse_script(text, &mut |_| Ok(()))?.statements.into_iter().map(|(statement, _)| statement).collect())
}

/// Parses a stored expression.
pub fn parse_expr(text: &str) -> Result<Expr> {
    Parser::run(text, PRINTED_DEPTH_MAX, &mut |_| Ok(()), |parser| parser.expr())
}

/// Parses a stored query.
pub fn parse_query(text: &str) -> Result<Query> {
    parse_query_within(text, &mut |_| Ok(()))
}

/// Like [`parse_query`]. Calls `reserve` before it takes much memory.
pub fn parse_query_within(text: &str, reserve: &mut Reserve) -> Result<Query> {
    Parser::run(text, PRINTED_DEPTH_MAX, reserve, |parser| parser.query()).map(|query| *query)
}

/// Parses the name of a type.
pub fn parse_type(text: &str) -> Result<TypeName> {
    let mut refuse = |_| Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the name of the type is too long"));
    Parser::run(text, DEPTH_MAX, &mut refuse, |parser| parser.type_name())
}

/// Parses a name inside a string, as in `'public.order'::regclass`. Only dots, spaces and capitals need quotes there.
pub fn parse_name(text: &str) -> Result<Name> {
    let parts = lexer::split_name(text).ok_or_else(|| Error::new(SqlState::INVALID_NAME, "invalid name syntax"))?;
    parser::name_from(parts, Pos(0))
}

fn error_at(state: SqlState, message: impl Into<String>, pos: Pos) -> Error {
    Error::new(state, message).at(pos.0)
}

fn syntax_error(message: impl Into<String>, pos: Pos) -> Error {
    error_at(SqlState::SYNTAX_ERROR, message, pos)
}

fn unsupported(feature: &str, pos: Pos) -> Error {
    Error::unsupported(feature).at(pos.0)
}
