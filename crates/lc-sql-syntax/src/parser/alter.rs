//! `ALTER` for the objects in a database.

use lc_sql_types::Result;

use super::Parser;
use crate::ast::{AlterAction, ColumnAction, Ddl, ObjectKind};

#[rustfmt::skip]
const UNSUPPORTED_ACTIONS: &[&str] = &[
    "attach partition", "cluster on", "configure zone", "depends on", "detach partition", "disable", "enable", "force",
    "inherit", "no force", "no inherit", "not of", "of", "replica identity", "set access method",
    "set logged", "set tablespace", "set unlogged", "set without",
];

impl Parser<'_> {
    pub(super) fn alter(&mut self) -> Result<Ddl> {
        let kind = self.object_kind("ALTER")?;
        let if_exists = !matches!(kind, ObjectKind::Schema | ObjectKind::Type) && self.eat("if exists");
        let name = if kind == ObjectKind::Table { self.relation()? } else { self.object_name(kind)? };
        let actions = match self.sole_action(kind)? {
            Some(action) => vec![action],
            None => self.list(|p| p.action(kind))?,
        };
        Ok(Ddl::Alter { kind, name, if_exists, actions })
    }

    /// An action that cannot be combined with others.
    fn sole_action(&mut self, kind: ObjectKind) -> Result<Option<AlterAction>> {
        use ObjectKind::{Sequence, Table, Type, View};
        Ok(Some(match kind {
            _ if self.eat("rename to") => AlterAction::Rename(self.identifier()?),
            Table | View | Sequence | Type if self.eat("set schema") => AlterAction::SetSchema(self.identifier()?),
            Table if self.eat("set locality") => AlterAction::SetLocality(self.locality()?),
            Table if self.eat("configure zone") => AlterAction::ConfigureZone(self.zone_config()?),
            Table if self.eat("rename constraint") => {
                AlterAction::RenameConstraint { from: self.identifier()?, to: self.expect("to")?.identifier()? }
            }
            Table | View if self.eat_any(&["rename column", "rename"]) => {
                AlterAction::RenameColumn { from: self.identifier()?, to: self.expect("to")?.identifier()? }
            }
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
            _ => return Ok(None),
        }))
    }

    fn action(&mut self, kind: ObjectKind) -> Result<AlterAction> {
        self.refuse("ALTER ...", UNSUPPORTED_ACTIONS)?;
        Ok(match self.text() {
            "owner" => AlterAction::Owner(self.expect("owner to")?.role()?),
            "set" | "reset" if matches!(kind, ObjectKind::Table | ObjectKind::Index) => {
                let action = if self.advance() == "set" { AlterAction::SetOptions } else { AlterAction::ResetOptions };
                action(self.tuple(Self::storage_option)?)
            }
            _ if kind != ObjectKind::Table => {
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

    fn column_action(&mut self) -> Result<ColumnAction> {
        self.refuse("ALTER COLUMN ...", &["set statistics", "set storage", "set compression", "set (", "reset"])?;
        Ok(if self.eat_any(&["type", "set data type"]) {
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
