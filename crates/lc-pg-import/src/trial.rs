//! Creates the schema in Lightcone's own engine, in this process's memory, to find everything that it refuses.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::net::UnixStream;

use lc_env::{RealClock, RealRandom};
use lc_pg::MemoryServer;

use crate::check::Problem;
use crate::connection::Connection;
use crate::endpoint::{Endpoint, Given};
use crate::error::{Error, Result};
use crate::schema::{Object, Schema, Table};
use crate::source::{Database, configure};

pub(crate) struct Trial {
    pub connection: Connection,
    /// By id, each object that is missing or incomplete, with the label of the first cause.
    pub failed: BTreeMap<String, String>,
}

impl Trial {
    /// Works in a database like the source's. Also returns the error if that needs another locale.
    pub async fn start(database: &Database) -> Result<(Trial, Option<Error>)> {
        let server = MemoryServer::new(RealClock::new(), RealRandom, MEMORY_BYTES);
        let mut first = Trial::connect(server.clone(), "postgres").await?;
        let refusal = first.refusal(&database.definition("trial")).await?;
        if refusal.is_some() {
            first.connection.execute("CREATE DATABASE trial").await?;
        }
        Ok((Trial::connect(server, "trial").await?, refusal))
    }

    async fn connect(mut server: MemoryServer, database: &str) -> Result<Trial> {
        let open = || {
            let (ours, mut theirs) = UnixStream::pair()?;
            lc_env::spawn_thread_with_stack("sql", lc_sql::STACK_BYTES, move || {
                lc_pg::serve(&mut theirs, &mut server)
            })?;
            ours.set_nonblocking(true).and_then(|()| tokio::net::UnixStream::from_std(ours))
        };
        let socket = open().map_err(|error: io::Error| Error::fatal(format!("start the check: {error}")))?;
        let mut connection = Connection::new(Box::new(socket), String::new(), None);
        let endpoint = Endpoint::parse(&format!("postgresql://default@/{database}?sslmode=disable"), Given::default());
        endpoint.map_err(Error::fatal)?.sign_in(&mut connection, &[]).await?;
        configure(&mut connection, &[]).await?;
        Ok(Trial { connection, failed: BTreeMap::new() })
    }

    /// The engine's error, if there is one.
    pub async fn refusal(&mut self, sql: &str) -> Result<Option<Error>> {
        match self.connection.execute(sql).await {
            Err(error) if error.code.is_empty() => Err(error.about("the check has failed")),
            outcome => Ok(outcome.err()),
        }
    }

    pub async fn problems(&mut self, schema: &Schema) -> Result<Vec<Problem>> {
        let (mut problems, mut failed) = (Vec::new(), BTreeMap::<String, String>::new());
        for object in &schema.objects {
            let Some(sql) = &object.sql else {
                problems.push(unsupported(object));
                failed.insert(object.id.clone(), object.label());
                continue;
            };
            let Some(error) = self.create(object, sql).await? else { continue };
            let cause = object.needs.iter().find_map(|id| failed.get(&**id)).cloned();
            let table = schema.tables.iter().find(|table| table.id() == object.id);
            let mut found = match table {
                Some(table) => self.column_problems(object, table).await?,
                None => Vec::new(),
            };
            // Whoever resolves the cause needs no list of its effects, and --exclude takes them along.
            if found.is_empty() && !(cause.is_some() && MISSING_CODES.contains(&&*error.code)) {
                found.push(refused(object, object.label(), error));
            }
            problems.append(&mut found);
            failed.insert(object.id.clone(), cause.unwrap_or_else(|| object.label()));
        }
        // A function's body can name objects that are created after it.
        self.refusal("SET check_function_bodies = on").await?;
        for object in schema.objects.iter().filter(|it| it.is("function") && !failed.contains_key(&*it.id)) {
            let error = self.refusal(object.sql.as_deref().unwrap_or_default()).await?;
            let is_certain = |error: &Error| error.code == "0A000" || error.code == "42601";
            problems.extend(error.filter(is_certain).map(|error| refused(object, object.label(), error)));
        }
        self.failed = failed;
        Ok(problems)
    }

    /// Keeps no object that would refuse rows which the import accepts. A check's own function may read other tables,
    /// which are empty here.
    async fn create(&mut self, object: &Object, sql: &str) -> Result<Option<Error>> {
        let calls_own_function = || object.needs.iter().any(|id| id.starts_with("pg_proc/"));
        if !(object.is("trigger mode") || object.is("check") && (sql.ends_with("NOT VALID") || calls_own_function())) {
            return self.refusal(sql).await;
        }
        let refusal = self.refusal(&format!("BEGIN; {sql}")).await?;
        self.connection.execute("ROLLBACK").await.map(|()| refusal)
    }

    /// Creates a table column by column, with those that are possible.
    async fn column_problems(&mut self, object: &Object, table: &Table) -> Result<Vec<Problem>> {
        let mut problems = Vec::new();
        self.refusal(&format!("CREATE TABLE {} ()", table.ident)).await?;
        let (generated, plain): (Vec<_>, Vec<_>) = table.columns.iter().partition(|column| column.is_generated);
        for column in plain.into_iter().chain(generated) {
            let error = self.refusal(&format!("ALTER TABLE {} ADD {}", table.ident, column.definition)).await?;
            problems
                .extend(error.map(|error| refused(object, format!("column {}.{}", table.name, column.name), error)));
        }
        Ok(problems)
    }
}

fn refused(object: &Object, label: String, error: Error) -> Problem {
    // Other hints are about typing errors.
    let hint = error.remedy.filter(|_| error.code == "0A000" || error.code == "42704");
    let usual =
        if error.code == "42601" { "Use only the SQL of PostgreSQL 15 in it" } else { "Change it at the source" };
    let advice = hint.as_deref().map_or(usual, |hint| hint.trim_end_matches('.'));
    let effect = if object.is("default") { ", after which inserts must give the column's value" } else { "" };
    Problem::new(label, error.message, format!("{advice}, or pass --exclude '{}'{effect}", object.name))
}

/// For an object that has no statement.
fn unsupported(object: &Object) -> Problem {
    let (what, advice) = match object.kind.name() {
        "inheritance" => ("table inheritance", "Use a partitioned table, or a view with UNION ALL"),
        "rule" => ("rules", "Use a trigger"),
        "foreign table" => ("foreign tables", "Read that data in the application"),
        "large objects" => ("large objects", "Move them into a bytea column"),
        "type" => ("base types, and range types of your own", "Use a built-in type, a domain or a composite type"),
        "aggregate" => ("ordered-set aggregates of your own", "Use a function of an array"),
        _ => ("objects of this kind", "Do without it"),
    };
    Problem::new(
        object.label(),
        format!("Lightcone has no {what}"),
        format!("{advice}, or pass --exclude '{}'", object.name),
    )
}

/// An unknown schema, table, column, type or function; a missing key; a table that is not partitioned.
const MISSING_CODES: [&str; 8] = ["3F000", "42P01", "42703", "42704", "42883", "42830", "42P17", "42809"];
const MEMORY_BYTES: usize = 256 << 20;
