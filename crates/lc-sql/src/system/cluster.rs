//! The catalogs of databases, roles and sessions.

use lc_acl::Grants;
use lc_sql_txn::StorageId;
use lc_sql_types::{Result, Type, Value};

use super::built_in::TABLESPACE;
use super::relations::storage;
use super::scan::{Rows, all_relations, array};
use crate::context::Context;
use crate::schema::Oid;
use crate::state::{DatabaseLocale, Locked, UserInfo};

/// The number of the only encoding.
const UTF8: i64 = 6;

/// The users, and the role that owns the namespace `public`.
pub(super) fn all_roles(cx: &Context) -> Vec<UserInfo> {
    let mut roles = cx.session.host.users();
    let name = "pg_database_owner".to_owned();
    roles.push(UserInfo { oid: 6171, name, is_superuser: false, may_create_databases: false, can_login: false });
    roles
}

pub(super) fn role_name(cx: &Context, oid: Oid) -> Option<String> {
    all_roles(cx).into_iter().find(|role| role.oid == oid).map(|role| role.name)
}

pub(super) fn roles(rows: &mut Rows) -> Result<()> {
    for UserInfo { oid, name, is_superuser, may_create_databases, can_login } in all_roles(rows.cx) {
        let config = role_settings(rows.cx, &name, Grants::CLUSTER);
        row! { rows;
            rolname: name, rolsuper: is_superuser, rolinherit: true, rolcreaterole: is_superuser,
            rolcreatedb: is_superuser || may_create_databases, rolcanlogin: can_login, rolreplication: is_superuser,
            rolconnlimit: -1, rolpassword: "********", rolbypassrls: is_superuser, rolconfig: config, oid: oid,
        }
    }
    Ok(())
}

pub(super) fn users(rows: &mut Rows) -> Result<()> {
    for user in all_roles(rows.cx).into_iter().filter(|role| role.can_login) {
        let UserInfo { oid, name, is_superuser, may_create_databases, .. } = user;
        let config = role_settings(rows.cx, &name, Grants::CLUSTER);
        row! { rows;
            usename: name, usesysid: oid, usecreatedb: is_superuser || may_create_databases, usesuper: is_superuser,
            userepl: is_superuser, usebypassrls: is_superuser, passwd: "********", useconfig: config,
        }
    }
    Ok(())
}

pub(super) fn databases(rows: &mut Rows) -> Result<()> {
    for database in rows.cx.session.host.databases() {
        let (locale, is_template) = (DatabaseLocale::of(&database.settings), database.name == crate::EMPTY_TEMPLATE);
        row! { rows;
            oid: database.oid, datname: database.name, datdba: rows.owner(&database.owner), encoding: UTF8,
            datlocprovider: if locale.icu.is_some() { "i" } else { "c" }, datistemplate: is_template,
            datallowconn: true, datconnlimit: -1, dattablespace: TABLESPACE,
            datcollate: locale.collate, datctype: locale.ctype, daticulocale: locale.icu,
        }
    }
    Ok(())
}

pub(super) fn database_settings(rows: &mut Rows) -> Result<()> {
    for mut database in rows.cx.session.host.databases() {
        DatabaseLocale::take(&mut database.settings);
        if !database.settings.is_empty() {
            let settings = array(database.settings.iter().map(|(name, value)| format!("{name}={value}")));
            row! { rows; setdatabase: database.oid, setconfig: settings }
        }
    }
    let databases = rows.cx.session.host.databases().into_iter().map(|it| (it.oid, Grants::database(&it.name, it.oid)));
    let places: Vec<_> = databases.chain([(0, Grants::CLUSTER.to_owned())]).collect();
    for role in rows.cx.session.host.users() {
        for (database, place) in &places {
            if let Some(settings) = role_settings(rows.cx, &role.name, place) {
                row! { rows; setdatabase: *database, setrole: role.oid, setconfig: settings }
            }
        }
    }
    Ok(())
}

/// What `ALTER ROLE … SET` has set for one database, or for all.
fn role_settings(cx: &Context, role: &str, place: &str) -> Option<Value> {
    let directory = cx.session.directory()?;
    let (_, settings) = directory.rules(role)?.settings.iter().find(|it| it.0 == place)?;
    Some(array(settings.iter().map(|(name, value)| format!("{name}={value}"))))
}

pub(super) fn settings(rows: &mut Rows) -> Result<()> {
    for setting in rows.cx.session.settings.all() {
        row! { rows;
            name: setting.name, setting: &*setting.value, unit: setting.unit, short_desc: setting.description,
            context: if setting.is_fixed { "internal" } else { "user" }, vartype: setting.kind,
            source: if setting.value == setting.default { "default" } else { "session" },
            boot_val: &*setting.default, reset_val: &*setting.default, pending_restart: false,
        }
    }
    Ok(())
}

pub(super) fn activity(rows: &mut Rows) -> Result<()> {
    let (databases, overview) = (rows.cx.session.host.databases(), rows.cx.session.overview());
    for session in overview.sessions.values() {
        let awaited = overview.awaited_by(session.pid);
        let address =
            session.client.map(|it| Value::from_text(&it.ip().to_string(), Type::INET, rows.cx)).transpose()?;
        row! { rows;
            datid: databases.iter().find(|database| database.name == session.database).map(|database| database.oid),
            datname: &*session.database, pid: session.pid, usesysid: rows.role(&session.user), usename: &*session.user,
            application_name: &*session.application_name,
            client_addr: address, client_port: session.client.map(|client| i32::from(client.port())),
            backend_start: Value::from_unix_micros(session.backend_micros),
            xact_start: session.transaction_micros.map(Value::from_unix_micros),
            query_start: Value::from_unix_micros(session.query_micros),
            wait_event_type: awaited.map(|_| "Lock"), wait_event: awaited.map(|lock| lock_type(lock.locked)),
            state: &*session.state, query: &*session.query, backend_type: "client backend",
        }
    }
    Ok(())
}

pub(super) fn index_progress(rows: &mut Rows) -> Result<()> {
    let (databases, overview) = (rows.cx.session.host.databases(), rows.cx.session.overview());
    for session in overview.sessions.values().filter(|session| session.state == "active") {
        let Some(progress) = &session.progress else { continue };
        let is_reindex = session.query.trim_start().get(..7).is_some_and(|word| word.eq_ignore_ascii_case("reindex"));
        let command = [
            if is_reindex { "REINDEX" } else { "CREATE INDEX" },
            if progress.is_online { " CONCURRENTLY" } else { "" },
        ];
        row! { rows;
            pid: session.pid, datid: database_oid(&databases, session), datname: &*session.database,
            relid: progress.table, index_relid: progress.index, command: &*command.concat(), phase: &*progress.phase,
            tuples_total: progress.rows_total as i64, tuples_done: progress.rows_done as i64,
        }
    }
    Ok(())
}

pub(super) fn copy_progress(rows: &mut Rows) -> Result<()> {
    let (databases, overview) = (rows.cx.session.host.databases(), rows.cx.session.overview());
    for session in overview.sessions.values().filter(|session| session.state == "active") {
        let Some(copy) = session.copy else { continue };
        row! { rows;
            pid: session.pid, datid: database_oid(&databases, session), datname: &*session.database, relid: copy.table,
            command: if copy.is_from_client { "COPY FROM" } else { "COPY TO" }, r#type: "PIPE",
            bytes_processed: copy.bytes as i64, tuples_processed: copy.rows as i64,
        }
    }
    Ok(())
}

fn database_oid(databases: &[crate::DatabaseInfo], session: &crate::state::Activity) -> Option<u32> {
    databases.iter().find(|database| database.name == session.database).map(|database| database.oid)
}

fn lock_type(locked: Locked) -> &'static str {
    match locked {
        Locked::Relation(_) => "relation",
        Locked::Tuple(_) => "tuple",
        Locked::Advisory(..) => "advisory",
    }
}

pub(super) fn locks(rows: &mut Rows) -> Result<()> {
    for lock in &rows.cx.session.overview().locks {
        let (relation, key) = match lock.locked {
            Locked::Relation(oid) => (Some(oid), None),
            // Another database's schema is not at hand.
            Locked::Tuple(_) if lock.database != rows.cx.session.database.oid => (None, None),
            Locked::Tuple(map) => (
                all_relations(&rows.cx.schema).find(|&it| storage(it) == Some(StorageId(map))).map(|it| it.oid()),
                None,
            ),
            Locked::Advisory(key, is_pair) => (None, Some([(key >> 32) as u32, key as u32, 1 + u32::from(is_pair)])),
        };
        let [high, low, parts] = key.map_or([None; 3], |key| key.map(Some));
        row! { rows;
            locktype: lock_type(lock.locked), database: lock.database, relation: relation,
            classid: high, objid: low, objsubid: parts,
            pid: lock.pid, mode: &*lock.mode, granted: lock.wait.is_none(), fastpath: false,
            waitstart: lock.wait.as_ref().map(|wait| Value::from_unix_micros(wait.0 as i64 * 1000)),
        }
    }
    Ok(())
}

pub(super) fn prepared_statements(rows: &mut Rows) -> Result<()> {
    for (name, prepared) in rows.cx.session.prepared.iter().filter(|(name, _)| !name.is_empty()) {
        let text = crate::parse::shown(rows.cx.session, &prepared.text)?;
        row! { rows;
            name: &**name, statement: &*text,
            parameter_types: array(prepared.parameters.iter().map(|ty| ty.oid())), from_sql: prepared.from_sql,
        }
    }
    Ok(())
}

pub(super) fn cursors(rows: &mut Rows) -> Result<()> {
    for cursor in rows.cx.session.declared_cursors.iter().filter_map(std::sync::Weak::upgrade) {
        row! { rows;
            name: &*cursor.name, statement: &*cursor.text, is_holdable: cursor.is_held, is_binary: cursor.is_binary,
            is_scrollable: cursor.scrolls, creation_time: Value::from_unix_micros(cursor.created_micros),
        }
    }
    Ok(())
}
