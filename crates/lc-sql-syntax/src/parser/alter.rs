//! `ALTER` for the objects in a database.

use lc_sql_types::Result;

use super::Parser;
use crate::ast::{AlterAction, ColumnAction, Ddl, ObjectKind, TriggerMode};

#[rustfmt::skip]
const UNSUPPORTED_ACTIONS: &[&str] = &[
    "configure zone", "depends on", "disable rule", "enable always rule",
    "enable replica rule", "enable rule", "inherit", "no inherit", "not of", "of", "set access method", "set tablespace",
];

impl Parser<'_> {
    pub(super) fn alter(&mut self) -> Result<Ddl> {
        let kind = self.object_kind("ALTER")?;
        if kind.is_routine() {
            return self.alter_routine(kind);
        } else if kind == ObjectKind::Trigger || kind == ObjectKind::Policy && self.renames_member() {
            let (from, table) = (self.identifier()?, self.expect("on")?.name()?);
            return Ok(Ddl::RenameMember { kind, table, from, to: self.expect("rename to")?.identifier()? });
        } else if kind == ObjectKind::Policy {
            return self.policy(false).map(Ddl::AlterPolicy);
        }
        let if_exists = !matches!(kind, ObjectKind::Schema | ObjectKind::Type) && self.eat("if exists");
        let name = if kind == ObjectKind::Table { self.relation()? } else { self.object_name(kind)? };
        let actions = match self.sole_action(kind)? {
            Some(action) => vec![action],
            None => self.list(|p| p.action(kind))?,
        };
        Ok(Ddl::Alter { kind, name, if_exists, actions })
    }

    fn renames_member(&self) -> bool {
        (3..8).any(|ahead| self.peek(ahead).text == "rename" && self.peek(ahead + 1).text == "to")
    }

    /// An action that cannot be combined with others.
    fn sole_action(&mut self, kind: ObjectKind) -> Result<Option<AlterAction>> {
        use ObjectKind::{Domain, Extension, Sequence, Statistics, Table, Type, View};
        Ok(Some(match kind {
            _ if self.eat("rename to") => AlterAction::Rename(self.identifier()?),
            Table
            | View
            | ObjectKind::MaterializedView
            | Sequence
            | Type
            | Domain
            | Extension
            | Statistics
            | ObjectKind::Collation
                if self.eat("set schema") =>
            {
                AlterAction::SetSchema(self.identifier()?)
            }
            Table if self.eat("set locality") => AlterAction::SetLocality(self.locality()?),
            Table if self.eat("configure zone") => AlterAction::ConfigureZone(self.zone_config()?),
            Table | Domain if self.eat("rename constraint") => {
                AlterAction::RenameConstraint { from: self.identifier()?, to: self.expect("to")?.identifier()? }
            }
            Table | View | ObjectKind::MaterializedView if self.eat_any(&["rename column", "rename"]) => {
                AlterAction::RenameColumn { from: self.identifier()?, to: self.expect("to")?.identifier()? }
            }
            Type if self.eat("rename attribute") => {
                AlterAction::RenameColumn { from: self.identifier()?, to: self.expect("to")?.identifier()? }
            }
            Domain if matches!(self.text(), "set" | "drop") && !self.sees("drop constraint") => {
                AlterAction::AlterColumn { name: "value".to_owned(), action: self.column_action()? }
            }
            Extension if self.eat("update") => self.after("to", Self::option_value).map(|_| AlterAction::Tune(None))?,
            Statistics if self.eat("set statistics") => self.signed().map(|_| AlterAction::Tune(None))?,
            Type if self.eat("rename value") => {
                AlterAction::RenameLabel { from: self.string()?, to: self.expect("to")?.string()? }
            }
            Type if self.eat("add value") => {
                let (if_not_exists, label, before) = (self.eat("if not exists"), self.string()?, self.eat("before"));
                let neighbor = (before || self.eat("after")).then(|| self.string()).transpose()?;
                AlterAction::AddLabel { label, if_not_exists, neighbor, before }
            }
            Sequence if !matches!(self.text(), "owner" | "set" | ";" | "") => {
                AlterAction::Sequence(self.sequence_options()?)
            }
            ObjectKind::Collation if self.eat("refresh version") => AlterAction::Tune(None),
            _ => return self.partition_action(kind),
        }))
    }

    fn action(&mut self, kind: ObjectKind) -> Result<AlterAction> {
        self.refuse("ALTER ...", UNSUPPORTED_ACTIONS)?;
        if let Some(action) = if kind == ObjectKind::Type { self.attribute_action()? } else { self.switch()? } {
            return Ok(action);
        }
        Ok(match self.text() {
            "owner" => AlterAction::Owner(self.expect("owner to")?.role()?),
            "set" | "reset"
                if matches!(
                    kind,
                    ObjectKind::Table | ObjectKind::Index | ObjectKind::View | ObjectKind::MaterializedView
                ) =>
            {
                let action = if self.advance() == "set" { AlterAction::SetOptions } else { AlterAction::ResetOptions };
                action(self.tuple(Self::storage_option)?)
            }
            _ if !matches!(kind, ObjectKind::Table | ObjectKind::Domain | ObjectKind::View) => {
                self.refuse("for this kind of object, ALTER ...", &["add", "alter", "drop", "set", "reset"])?;
                return Err(self.unexpected());
            }
            "add" => match self.skip().table_constraint()? {
                Some(constraint) => AlterAction::AddConstraint(constraint),
                None => {
                    self.eat("column");
                    let (if_not_exists, mut constraints) = (self.eat("if not exists"), Vec::new());
                    AlterAction::AddColumn {
                        column: Box::new(self.column(&mut constraints)?),
                        constraints,
                        if_not_exists,
                    }
                }
            },
            "drop" => {
                let constraint = !self.skip().eat("column") && self.eat("constraint");
                let (if_exists, name, cascade) = (self.eat("if exists"), self.identifier()?, self.cascade());
                if constraint {
                    AlterAction::DropConstraint { name, if_exists, cascade }
                } else {
                    AlterAction::DropColumn { name, if_exists, cascade }
                }
            }
            "alter" if self.eat("alter constraint") => {
                AlterAction::AlterConstraint { name: self.identifier()?, deferral: self.deferral()? }
            }
            "alter" => {
                self.skip().eat("column");
                AlterAction::AlterColumn { name: self.identifier()?, action: self.column_action()? }
            }
            _ => AlterAction::ValidateConstraint(self.expect("validate constraint")?.identifier()?),
        })
    }

    fn attribute_action(&mut self) -> Result<Option<AlterAction>> {
        Ok(Some(if self.eat("add attribute") {
            let (column, _) = (Box::new(self.attribute()?), self.cascade());
            AlterAction::AddColumn { column, constraints: Vec::new(), if_not_exists: false }
        } else if self.eat("drop attribute") {
            AlterAction::DropColumn {
                if_exists: self.eat("if exists"),
                name: self.identifier()?,
                cascade: self.cascade(),
            }
        } else if self.eat("alter attribute") {
            let (name, action, _) = (self.identifier()?, self.column_action()?, self.cascade());
            AlterAction::AlterColumn { name, action }
        } else {
            return Ok(None);
        }))
    }

    /// The actions that turn something of a table on or off.
    fn switch(&mut self) -> Result<Option<AlterAction>> {
        const TUNINGS: [&str; 7] = [
            "set logged",
            "set unlogged",
            "set without cluster",
            "set without oids",
            "replica identity default",
            "replica identity full",
            "replica identity nothing",
        ];
        let modes = [
            ("enable trigger", TriggerMode::Origin),
            ("enable replica trigger", TriggerMode::Replica),
            ("enable always trigger", TriggerMode::Always),
            ("disable trigger", TriggerMode::Disabled),
        ];
        Ok(Some(if let Some(mode) = self.choose(&modes) {
            let includes_keys = self.eat("all");
            let name = (!includes_keys && !self.eat("user")).then(|| self.identifier()).transpose()?;
            AlterAction::SetTriggers { name, includes_keys, mode }
        } else if let Some(is_on) = self.choose(&[("enable", true), ("disable", false)]) {
            self.expect("row level security").map(|_| AlterAction::EnableRowSecurity(is_on))?
        } else if let Some(is_on) = self.choose(&[("force", true), ("no force", false)]) {
            self.expect("row level security").map(|_| AlterAction::ForceRowSecurity(is_on))?
        } else if self.eat_any(&["cluster on", "replica identity using index"]) {
            AlterAction::Tune(Some(self.identifier()?))
        } else if self.eat_any(&TUNINGS) {
            AlterAction::Tune(None)
        } else {
            return Ok(None);
        }))
    }

    fn column_action(&mut self) -> Result<ColumnAction> {
        Ok(if self.eat_any(&["set statistics", "set storage", "set compression"]) {
            self.unless("default", Self::option_value).map(|_| ColumnAction::Tune)?
        } else if self.sees("set (") || self.sees("reset") {
            self.skip().tuple(Self::storage_option).map(|_| ColumnAction::Tune)?
        } else if self.eat_any(&["type", "set data type"]) {
            let (ty, collation) = (Box::new(self.type_name()?), self.column_collation()?);
            ColumnAction::SetType { ty, collation, using: self.after("using", Self::expr)? }
        } else if self.eat("set default") {
            ColumnAction::SetDefault(Some(self.expr()?))
        } else if let Some(not_null) = self.choose(&[("set not null", true), ("drop not null", false)]) {
            ColumnAction::SetNotNull(not_null)
        } else if let Some(hidden) = self.choose(&[("set not visible", true), ("set visible", false)]) {
            ColumnAction::SetHidden(hidden)
        } else if self.eat("add") {
            ColumnAction::AddIdentity(self.identity()?)
        } else if self.eat("drop identity") {
            ColumnAction::DropIdentity { if_exists: self.eat("if exists") }
        } else if self.eat("drop expression") {
            ColumnAction::DropExpression { if_exists: self.eat("if exists") }
        } else if matches!(self.text(), "set" | "restart") {
            let (mut always, mut options) = (None, Vec::new());
            while self.eat("set") || self.sees("restart") {
                match self.text() {
                    "generated" => always = Some(self.generated_always()?),
                    _ => self.add_sequence_option(&mut options)?,
                }
            }
            ColumnAction::SetIdentity { always, options }
        } else {
            self.expect("drop default")?;
            ColumnAction::SetDefault(None)
        })
    }
}
