//! The choice of a statement by its first word, and the statements that act on a session.

use lc_sql_types::keyword::Usage;
use lc_sql_types::{Error, Result, SqlState};

use super::Parser;
use super::regions::AS_OF;
use crate::ast::{
    DatabaseRegions, Ddl, DeclareCursor, Discard, FetchDirection, Isolation, LockMode, Name, NamedOption, Pos,
    ReindexScope, Set, SetValue, Statement, Transaction, TransactionModes,
};
use crate::lexer::Kind;
use crate::{syntax_error, unsupported};

const SETTING_PHRASES: [(&str, &str); 3] = [
    ("time zone", "timezone"),
    ("session authorization", "session_authorization"),
    ("transaction isolation level", "transaction_isolation"),
];

impl Parser<'_> {
    pub(super) fn statement(&mut self) -> Result<Statement> {
        let ddl = |ddl: Ddl| Statement::Ddl(Box::new(ddl));
        Ok(match self.text() {
            "begin" | "start" | "commit" | "end" | "rollback" | "abort" | "savepoint" | "release" => {
                Statement::Transaction(self.transaction()?)
            }
            "create" | "alter" | "drop" if self.peek(1).text == "database" => self.database()?,
            "alter" if self.sees("alter default privileges") => Statement::Access(Box::new(self.default_privileges()?)),
            "create" | "alter" | "drop" if matches!(self.peek(1).text, "user" | "role") => {
                Statement::Access(Box::new(self.role_statement()?))
            }
            "grant" | "revoke" => Statement::Access(Box::new(self.grant_or_revoke()?)),
            "create" => ddl(self.skip().create()?),
            "alter" => ddl(self.skip().alter()?),
            "drop" => ddl(self.skip().drop_objects()?),
            "reindex" => ddl(self.skip().reindex()?),
            "restore" => self.skip().restore()?,
            "truncate" => ddl(self.skip().truncate()?),
            "refresh" => ddl(self.skip().refresh()?),
            "comment" => ddl(self.expect("comment on")?.comment()?),
            "copy" => self.skip().copy()?,
            "explain" => self.skip().explain()?,
            "set" => self.skip().set()?,
            "reset" => Statement::Reset(self.skip().unless("all", Self::setting_name)?),
            "show" => match self.skip().show_view()? {
                Some(query) => Statement::Query(Box::new(query)),
                None => Statement::Show(self.unless("all", Self::setting_name)?),
            },
            "discard" => Statement::Discard(self.skip().one_of(&[
                ("all", Discard::All),
                ("plans", Discard::Plans),
                ("sequences", Discard::Sequences),
                ("temp", Discard::Temp),
                ("temporary", Discard::Temp),
            ])?),
            "lock" => self.skip().lock()?,
            "prepare" => self.skip().prepare()?,
            "execute" => Statement::Execute { name: self.skip().identifier()?, args: self.optional_tuple(Self::expr)? },
            "deallocate" => Statement::Deallocate(self.skip().noise("prepare").unless("all", Self::identifier)?),
            "declare" => Statement::DeclareCursor(self.skip().declare()?),
            "fetch" | "move" => {
                let (is_move, direction) = (self.advance() == "move", self.fetch_direction()?);
                self.eat_any(&["from", "in"]);
                Statement::Fetch { cursor: self.identifier()?, direction, is_move }
            }
            "close" => Statement::Close(self.skip().unless("all", Self::identifier)?),
            "vacuum" | "analyze" | "analyse" => self.vacuum()?,
            "unlisten" => Statement::Unlisten(self.skip().unless("*", Self::identifier)?),
            "checkpoint" => self.expect("checkpoint").map(|_| Statement::Checkpoint)?,
            "listen" | "notify" | "call" | "do" => self.code_statement()?,
            word @ ("cluster" | "import" | "load" | "reassign" | "security") => {
                return Err(unsupported(&word.to_ascii_uppercase(), self.pos()));
            }
            _ => self.preparable()?,
        })
    }

    /// Skips an optional word, unless it is the name that ends the statement.
    fn noise(&mut self, word: &str) -> &mut Self {
        if !matches!(self.peek(1).text, ";" | "") {
            self.eat(word);
        }
        self
    }

    fn transaction(&mut self) -> Result<Transaction> {
        self.refuse("", &["commit prepared", "rollback prepared"])?;
        let word = self.advance();
        match word {
            "savepoint" => return self.identifier().map(Transaction::Savepoint),
            "release" => return self.noise("savepoint").identifier().map(Transaction::Release),
            "start" => return Ok(Transaction::Begin { modes: self.expect("transaction")?.modes(false)?, start: true }),
            _ => self.eat_any(&["work", "transaction"]),
        };
        let chain = |p: &mut Self| !p.eat("and no chain") && p.eat("and chain");
        Ok(match word {
            "begin" => Transaction::Begin { modes: self.modes(false)?, start: false },
            "commit" | "end" => Transaction::Commit { chain: chain(self) },
            "rollback" if self.eat("to") => Transaction::RollbackTo(self.noise("savepoint").identifier()?),
            _ => Transaction::Rollback { chain: chain(self) },
        })
    }

    fn modes(&mut self, mut required: bool) -> Result<TransactionModes> {
        let mut modes = TransactionModes::default();
        while required || !self.at_end() {
            if self.eat("isolation") {
                modes.isolation = Some(self.expect("level")?.one_of(&[
                    ("read uncommitted", Isolation::ReadUncommitted),
                    ("read committed", Isolation::ReadCommitted),
                    ("repeatable read", Isolation::RepeatableRead),
                    ("serializable", Isolation::Serializable),
                ])?);
            } else if self.eat(AS_OF) {
                modes.as_of = Some(self.system_time()?);
            } else if self.eat("read") {
                modes.read_only = Some(self.one_of(&[("only", true), ("write", false)])?);
            } else {
                modes.deferrable = Some(self.one_of(&[("deferrable", true), ("not deferrable", false)])?);
            }
            required = self.eat(",");
        }
        if modes.as_of.is_some() && modes.read_only.replace(true) == Some(false) {
            return Err(syntax_error("AS OF SYSTEM TIME cannot be combined with READ WRITE", Pos(0)));
        }
        Ok(modes)
    }

    fn set(&mut self) -> Result<Statement> {
        if self.eat("constraints") {
            let names = self.unless("all", |p| p.list(Self::name))?.unwrap_or_default();
            return Ok(Statement::SetConstraints {
                names,
                deferred: self.one_of(&[("deferred", true), ("immediate", false)])?,
            });
        }
        let scoped = !matches!(self.peek(1).text, "authorization" | "characteristics" | ".");
        let local = scoped && !self.eat("session") && self.eat("local");
        self.refuse("SET", &["xml option"])?;
        if self.eat("transaction snapshot") {
            return self.string().map(Statement::ImportSnapshot);
        }
        match self.choose(&[("transaction", false), ("session characteristics as transaction", true)]) {
            Some(session) => match self.modes(true)? {
                modes if session && modes.as_of.is_some() => {
                    Err(unsupported("AS OF SYSTEM TIME for a session", Pos(0)))
                }
                modes => Ok(Statement::SetTransaction { modes, session }),
            },
            None => self.setting(local).map(Statement::Set),
        }
    }

    pub(super) fn setting(&mut self, local: bool) -> Result<Set> {
        let words = [("names", "client_encoding"), ("schema", "search_path"), ("role", "role")];
        if !matches!(self.peek(1).text, "to" | "=" | ".")
            && let Some(name) = self.choose(&SETTING_PHRASES).or_else(|| self.choose(&words))
        {
            let value = match (name, self.text()) {
                ("timezone", "local") => self.unless("local", Self::set_value)?,
                ("timezone", "interval") => {
                    let text = self.skip().string()?;
                    self.eat("hour to minute");
                    self.refuse("SET TIME ZONE INTERVAL ...", &["hour"])?;
                    Some(SetValue::Interval(text))
                }
                _ => self.unless("default", Self::set_value)?,
            };
            return Ok(Set { name: name.to_owned(), values: value.into_iter().collect(), local });
        }
        let name = self.setting_name()?;
        self.refuse("SET ...", &["from current"])?;
        self.one_of(&[("to", ()), ("=", ())])?;
        Ok(Set { name, values: self.unless("default", |p| p.list(Self::set_value))?.unwrap_or_default(), local })
    }

    pub(super) fn setting_name(&mut self) -> Result<String> {
        match self.choose(&SETTING_PHRASES) {
            Some(name) => Ok(name.to_owned()),
            None => Ok(self.dotted(Self::identifier)?.join(".")),
        }
    }

    fn set_value(&mut self) -> Result<SetValue> {
        if self.sees_number() {
            self.signed_number().map(SetValue::Number)
        } else {
            self.option_value().map(SetValue::Text)
        }
    }

    pub(super) fn option_value(&mut self) -> Result<String> {
        match self.kind() {
            Kind::String(_) => self.string(),
            Kind::Word(Usage::Reserved) if !matches!(self.text(), "true" | "false" | "on") => Err(self.unexpected()),
            _ if self.sees_number() => self.signed_number(),
            _ => self.label(),
        }
    }

    /// An option without a value.
    pub(super) fn flag(&mut self) -> Result<NamedOption> {
        let pos = self.pos();
        let name = self.unless("analyse", Self::label)?.unwrap_or_else(|| "analyze".to_owned());
        Ok(NamedOption { name, value: None, columns: Vec::new(), pos })
    }

    pub(super) fn utility_option(&mut self) -> Result<NamedOption> {
        let mut option = self.flag()?;
        match self.text() {
            "," | ")" => {}
            "(" => option.columns = self.tuple(Self::option_value)?,
            "*" => option.value = Some(self.advance().to_owned()),
            _ => option.value = Some(self.option_value()?),
        }
        Ok(option)
    }

    /// Options in parentheses, or some of the `flags` in their order.
    fn utility_options(&mut self, flags: &[&str]) -> Result<Vec<NamedOption>> {
        if self.sees("(") && self.kind() != Kind::OpenQuery {
            return self.tuple(Self::utility_option);
        }
        let mut options = Vec::new();
        for flag in flags {
            if self.sees(flag) {
                options.push(self.flag()?);
            }
        }
        Ok(options)
    }

    fn explain(&mut self) -> Result<Statement> {
        let options = self.utility_options(&["analyze", "analyse", "verbose"])?;
        self.refuse("EXPLAIN", &["create", "declare", "refresh"])?;
        let statement = if self.sees("execute") { self.statement()? } else { self.preparable()? };
        Ok(Statement::Explain { options, statement: Box::new(statement) })
    }

    fn vacuum(&mut self) -> Result<Statement> {
        let analyze_only = self.advance() != "vacuum";
        let flags: &[&str] =
            if analyze_only { &["verbose"] } else { &["full", "freeze", "verbose", "analyze", "analyse"] };
        let options = self.utility_options(flags)?;
        for NamedOption { name, pos, .. } in &options {
            match name.as_str() {
                "verbose" | "skip_locked" => {}
                "analyze" | "freeze" | "full" | "parallel" | "truncate" if !analyze_only => {}
                "disable_page_skipping" | "index_cleanup" | "process_toast" if !analyze_only => {}
                _ => return Err(syntax_error(format!("unrecognized option \"{name}\""), *pos)),
            }
        }
        let table = |p: &mut Self| Ok((p.name()?, p.optional_tuple(Self::identifier)?));
        Ok(Statement::Vacuum {
            analyze_only,
            options,
            tables: if self.at_end() { Vec::new() } else { self.list(table)? },
        })
    }

    fn reindex(&mut self) -> Result<Ddl> {
        let mut concurrently = false;
        for option in self.utility_options(&[])? {
            match (option.name.as_str(), option.as_bool()) {
                ("concurrently", Some(is_on)) => concurrently = is_on,
                ("verbose", Some(_)) => {}
                ("tablespace", _) => return Err(unsupported("REINDEX with TABLESPACE", option.pos)),
                (name, _) => return Err(syntax_error(format!("invalid REINDEX option \"{name}\""), option.pos)),
            }
        }
        let scope = self.one_of(&[
            ("index", ReindexScope::Index),
            ("table", ReindexScope::Table),
            ("schema", ReindexScope::Schema),
            ("database", ReindexScope::Database),
            ("system", ReindexScope::System),
        ])?;
        concurrently |= self.eat("concurrently");
        let name = match scope {
            ReindexScope::Index | ReindexScope::Table => self.name()?,
            _ => Name::new(None, &self.identifier()?),
        };
        Ok(Ddl::Reindex { scope, name, concurrently })
    }

    fn lock(&mut self) -> Result<Statement> {
        let modes = [
            ("access share mode", LockMode::AccessShare),
            ("row share mode", LockMode::RowShare),
            ("row exclusive mode", LockMode::RowExclusive),
            ("share update exclusive mode", LockMode::ShareUpdateExclusive),
            ("share mode", LockMode::Share),
            ("share row exclusive mode", LockMode::ShareRowExclusive),
            ("exclusive mode", LockMode::Exclusive),
            ("access exclusive mode", LockMode::AccessExclusive),
        ];
        self.eat("table");
        let tables = self.list(Self::relation)?;
        let mode = self.after("in", |p| p.one_of(&modes))?.unwrap_or(LockMode::AccessExclusive);
        Ok(Statement::Lock { tables, mode, nowait: self.eat("nowait") })
    }

    fn prepare(&mut self) -> Result<Statement> {
        if matches!(self.peek(1).kind, Kind::String(_)) {
            self.refuse("PREPARE", &["transaction"])?;
        }
        let (name, types) = (self.identifier()?, self.optional_tuple(Self::type_name)?);
        let start = self.expect("as")?.peek(0).offset as usize;
        let statement = Box::new(self.preparable()?);
        Ok(Statement::Prepare { name, types, statement, text: self.source[start..self.consumed_bytes()].to_owned() })
    }

    fn declare(&mut self) -> Result<DeclareCursor> {
        let (name, mut binary, mut scroll) = (self.identifier()?, false, None);
        while !self.eat("cursor") {
            match self.choose(&[("scroll", true), ("no scroll", false)]) {
                Some(wanted) if scroll == Some(!wanted) => {
                    return Err(Error::new(
                        SqlState::INVALID_CURSOR_DEFINITION,
                        "cannot specify both SCROLL and NO SCROLL",
                    ));
                }
                Some(wanted) => scroll = Some(wanted),
                None => binary |= self.one_of(&[("binary", true), ("insensitive", false), ("asensitive", false)])?,
            }
        }
        let hold = !self.eat("without hold") && self.eat("with hold");
        Ok(DeclareCursor { name, binary, scroll, hold, query: self.expect("for")?.query()? })
    }

    fn fetch_direction(&mut self) -> Result<FetchDirection> {
        use FetchDirection::{Absolute, Backward, Forward, Relative};
        if matches!(self.peek(1).text, ";" | "") && self.sees_identifier() {
            return Ok(Forward(1));
        }
        let fixed = [("next", Forward(1)), ("prior", Backward(1)), ("first", Absolute(1)), ("last", Absolute(-1))];
        if let Some(direction) = self.choose(&fixed) {
            return Ok(direction);
        }
        if let Some(direction) =
            self.choose::<fn(i64) -> FetchDirection>(&[("absolute", Absolute), ("relative", Relative)])
        {
            return Ok(direction(self.signed()?.into()));
        }
        let backward = !self.eat("forward") && self.eat("backward");
        let count =
            if self.sees_number() { self.signed()?.into() } else { self.choose(&[("all", i64::MAX)]).unwrap_or(1) };
        Ok(if backward == (count < 0) { Forward(count.abs()) } else { Backward(count.abs()) })
    }

    fn database(&mut self) -> Result<Statement> {
        let verb = self.advance();
        self.skip();
        let if_exists = verb == "drop" && self.eat("if exists");
        let name = self.identifier()?;
        if verb == "alter"
            && let Some(action) = self.region_action()?
        {
            return Ok(Statement::AlterDatabaseRegions { name, action });
        }
        match verb {
            "drop" => {
                Ok(Statement::DropDatabase { name, if_exists, force: self.eat_any(&["with ( force )", "( force )"]) })
            }
            "create" => self.create_database(name),
            _ if self.eat("set") => {
                self.refuse("ALTER DATABASE ... SET", &["tablespace", "secondary region"])?;
                Ok(Statement::AlterDatabaseSet { name, set: Some(self.setting(false)?) })
            }
            _ if self.eat("reset") => {
                let set =
                    self.unless("all", Self::setting_name)?.map(|name| Set { name, values: vec![], local: false });
                Ok(Statement::AlterDatabaseSet { name, set })
            }
            _ if self.eat("owner to") => Ok(Statement::AlterDatabaseOwner { name, owner: self.role()? }),
            _ => Err(unsupported("this form of ALTER DATABASE", Pos(0))),
        }
    }

    fn restore(&mut self) -> Result<Statement> {
        if self.eat("database") {
            let (name, time) = (self.identifier()?, self.restored_time()?);
            let into = self.after("into", Self::identifier)?.unwrap_or_else(|| name.clone());
            return Ok(Statement::RestoreDatabase { name, time, into });
        }
        let (name, time) = (self.expect("table")?.table_name()?, self.restored_time()?);
        let into = self.after("into", Self::table_name)?.unwrap_or_else(|| name.clone());
        Ok(Statement::Ddl(Box::new(Ddl::RestoreTable { name, time, into })))
    }

    fn restored_time(&mut self) -> Result<String> {
        let hint = "Write AS OF SYSTEM TIME '2026-03-01 14:30:00+00' after the name, and then INTO and the new name.";
        let missing = Error::new(SqlState::SYNTAX_ERROR, "RESTORE needs a time").with_hint(hint).at(self.pos().0);
        self.after(AS_OF, Self::string)?.ok_or(missing)
    }

    fn create_database(&mut self, name: String) -> Result<Statement> {
        let (mut options, mut regions) = (Vec::new(), DatabaseRegions::default());
        self.eat("with");
        while !self.at_end() {
            if self.database_region_clause(&mut regions)? {
                continue;
            }
            let mut option = self.flag()?;
            if option.name == "connection" && self.eat("limit") {
                option.name.push_str("_limit");
            }
            self.eat("=");
            option.value = self.unless("default", Self::option_value)?;
            options.push(option);
        }
        Ok(Statement::CreateDatabase { name, options, regions })
    }
}
