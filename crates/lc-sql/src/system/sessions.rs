//! The functions of sessions: settings, identities, signals and advisory locks.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use lc_sql_txn::LockMode::{self, Exclusive, Share};
use lc_sql_txn::LockWait::{self, NoWait, Wait};
use lc_sql_txn::{Isolation, LockName, Waiter};
use lc_sql_types::{Error, Inet, Result, Type, Value, bail, error};

use crate::context::Context;
use crate::routine::Routine;
use crate::state::{Seed, Signalled};

const VERSION: &str = concat!("PostgreSQL 15.0 on Lightcone ", env!("CARGO_PKG_VERSION"));

/// Adds each function on an advisory lock twice: for one key, and for a pair.
macro_rules! routines {
    ($($routine:expr,)+ ; $($name:literal $result:ident $place:ident $call:expr,)+) => {
        pub(crate) static ROUTINES: &[Routine] = &[
            $($routine,)+
            $(Routine::new($name, &[Type::INT8], Type::$result, $call).volatile().$place(),)+
            $(Routine::new($name, &[Type::INT4, Type::INT4], Type::$result, $call).volatile().$place(),)+
        ];
    };
}

routines! {
    Routine::new("current_setting", &[Type::TEXT], Type::TEXT, current_setting),
    Routine::new("current_setting", &[Type::TEXT, Type::BOOL], Type::TEXT, current_setting),
    Routine::new("set_config", &[Type::TEXT, Type::TEXT, Type::BOOL], Type::TEXT, set_config).volatile().lax(),
    Routine::new("version", &[], Type::TEXT, |_, _| Ok(Value::text(VERSION))),
    Routine::new("current_user", &[], Type::NAME, user),
    Routine::new("current_role", &[], Type::NAME, user),
    Routine::new("session_user", &[], Type::NAME, |cx, _| Ok(Value::text(cx.session.user.as_str()))),
    Routine::new("user", &[], Type::NAME, user),
    Routine::new("current_database", &[], Type::NAME, database),
    Routine::new("current_catalog", &[], Type::NAME, database),
    Routine::new("gateway_region", &[], Type::TEXT, |cx, _| Ok(Value::text(cx.session.region.as_str()))),
    Routine::new("pg_backend_pid", &[], Type::INT4, |cx, _| Ok(Value::Int(cx.session.pid.into()))),
    Routine::new("inet_client_addr", &[], Type::INET, |cx, _| Ok(address(cx, |[client, _]| host(client)))),
    Routine::new("inet_client_port", &[], Type::INT4, |cx, _| Ok(address(cx, |[client, _]| port(client)))),
    Routine::new("inet_server_addr", &[], Type::INET, |cx, _| Ok(address(cx, |[_, server]| host(server)))),
    Routine::new("inet_server_port", &[], Type::INT4, |cx, _| Ok(address(cx, |[_, server]| port(server)))),
    Routine::new("pg_is_in_recovery", &[], Type::BOOL, |cx, _| Ok((cx.session.settings.get("in_hot_standby")? == "on").into())),
    Routine::new("txid_current", &[], Type::INT8, transaction_id).at_primary(),
    Routine::new("pg_current_xact_id", &[], Type::XID8, transaction_id).at_primary(),
    Routine::new("txid_current_if_assigned", &[], Type::INT8, assigned_transaction_id),
    Routine::new("pg_current_xact_id_if_assigned", &[], Type::XID8, assigned_transaction_id),
    Routine::new("pg_export_snapshot", &[], Type::TEXT, export_snapshot).volatile(),
    Routine::new("_pg_import_snapshot", &[Type::TEXT], Type::VOID, import_snapshot).volatile(),
    Routine::new("getpgusername", &[], Type::NAME, user),
    Routine::new("pg_conf_load_time", &[], Type::TIMESTAMPTZ, start_time),
    Routine::new("lightcone_panic", &[], Type::VOID, panic).volatile(),
    Routine::new("pg_trigger_depth", &[], Type::INT4, |cx, _| Ok(Value::Int(cx.session.code.trigger_depth as i64))),
    Routine::new("pg_notify", &[Type::TEXT, Type::TEXT], Type::VOID, super::notify::notify).volatile().at_primary().lax(),
    Routine::new("pg_postmaster_start_time", &[], Type::TIMESTAMPTZ, start_time),
    Routine::new("_pg_listening_channels", &[], Type::TEXT.array(), |cx, _| Ok(Value::array(cx.session.settings.channels().map(|it| Value::text(it.0)).collect()))),
    Routine::new("current_query", &[], Type::TEXT, |cx, _| Ok(cx.session.meter.query().into())).volatile(),
    Routine::new("setseed", &[Type::FLOAT8], Type::VOID, set_seed).volatile(),
    Routine::new("pg_sleep", &[Type::FLOAT8], Type::VOID, sleep).volatile(),
    Routine::new("pg_cancel_backend", &[Type::INT4], Type::BOOL, |cx, pid| signal(cx, pid, false))
        .volatile(),
    Routine::new("pg_terminate_backend", &[Type::INT4], Type::BOOL, |cx, pid| signal(cx, pid, true))
        .volatile(),
    Routine::new("pg_terminate_backend", &[Type::INT4, Type::INT8], Type::BOOL, terminate_and_wait).volatile(),
    Routine::new("pg_advisory_unlock_all", &[], Type::VOID, unlock_all).volatile(),
    ;
    "pg_advisory_lock" VOID at_main |cx, key| lock_for_session(cx, key, Exclusive, Wait),
    "pg_advisory_lock_shared" VOID at_main |cx, key| lock_for_session(cx, key, Share, Wait),
    "pg_try_advisory_lock" BOOL at_main |cx, key| lock_for_session(cx, key, Exclusive, NoWait),
    "pg_try_advisory_lock_shared" BOOL at_main |cx, key| lock_for_session(cx, key, Share, NoWait),
    "pg_advisory_xact_lock" VOID at_primary |cx, key| lock(cx, key, Exclusive, Wait),
    "pg_advisory_xact_lock_shared" VOID at_primary |cx, key| lock(cx, key, Share, Wait),
    "pg_try_advisory_xact_lock" BOOL at_primary |cx, key| lock(cx, key, Exclusive, NoWait),
    "pg_try_advisory_xact_lock_shared" BOOL at_primary |cx, key| lock(cx, key, Share, NoWait),
    "pg_advisory_unlock" BOOL at_main |cx, key| unlock(cx, key, Exclusive),
    "pg_advisory_unlock_shared" BOOL at_main |cx, key| unlock(cx, key, Share),
}

fn current_setting(cx: &mut Context, arguments: &[Value]) -> Result<Value> {
    match cx.session.settings.get(arguments[0].as_str()?) {
        Err(_) if matches!(arguments, [_, Value::Bool(true)]) => Ok(Value::Null),
        value => value.map(Value::text),
    }
}

fn set_config(cx: &mut Context, arguments: &[Value]) -> Result<Value> {
    let [Value::Text(name), value, is_local] = arguments else {
        bail!(NULL_VALUE_NOT_ALLOWED, "SET requires parameter name")
    };
    crate::state::settings::require_format(cx.txn, name, value.as_str().ok())?;
    cx.session.set(name, value.as_str().ok(), matches!(is_local, Value::Bool(true)))?;
    cx.session.settings.get(name).map(Value::text)
}

fn user(cx: &mut Context, _: &[Value]) -> Result<Value> {
    Ok(Value::text(cx.session.role()))
}

fn database(cx: &mut Context, _: &[Value]) -> Result<Value> {
    Ok(Value::text(cx.session.database.name.as_str()))
}

fn address(cx: &Context, part: fn([SocketAddr; 2]) -> Value) -> Value {
    cx.session.host.addresses().map_or(Value::Null, part)
}

fn host(address: SocketAddr) -> Value {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => Inet::new(&ip.octets(), 32).into(),
        IpAddr::V6(ip) => Inet::new(&ip.octets(), 128).into(),
    }
}

fn port(address: SocketAddr) -> Value {
    Value::Int(address.port().into())
}

fn transaction_id(cx: &mut Context, _: &[Value]) -> Result<Value> {
    let id = cx.session.transaction_id.map_or_else(|| cx.txn.next_row_id(), Ok)?;
    Ok(Value::Int(*cx.session.transaction_id.insert(id) as i64))
}

fn assigned_transaction_id(cx: &mut Context, args: &[Value]) -> Result<Value> {
    if cx.session.transaction_id.is_some() || cx.txn.has_writes() { transaction_id(cx, args) } else { Ok(Value::Null) }
}

fn start_time(cx: &mut Context, _: &[Value]) -> Result<Value> {
    Ok(cx.session.host.start_micros().map(Value::from_unix_micros).into())
}

fn export_snapshot(cx: &mut Context, _: &[Value]) -> Result<Value> {
    // Other transactions take the partitions into their snapshot one by one.
    let settings = &cx.session.settings;
    if cx.schema.regions().is_some() && (!settings.is_read_only || settings.isolation == Isolation::ReadCommitted) {
        return Err(Error::unsupported("in a database with regions, a snapshot of such a transaction")
            .with_hint("Begin it with ISOLATION LEVEL REPEATABLE READ, READ ONLY."));
    }
    let id = format!("{:016X}", cx.session.host.random());
    cx.txn.export_snapshot(&cx.snapshot, &id).map(|()| id.into())
}

fn import_snapshot(cx: &mut Context, args: &[Value]) -> Result<Value> {
    cx.txn.import_snapshot(args[0].as_str()?).map(|()| Value::text(""))
}

/// Lets operators and tests see that a bug ends only its own session.
fn panic(cx: &mut Context, _: &[Value]) -> Result<Value> {
    assert!(!cx.session.is_superuser(), "a superuser has called lightcone_panic()");
    bail!(INSUFFICIENT_PRIVILEGE, "lightcone_panic() needs a superuser")
}

fn terminate_and_wait(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let (pid, timeout) = (args[0].as_int()? as u32, Duration::from_millis(args[1].as_int()?.max(0).unsigned_abs()));
    let (end, is_signalled) = (cx.session.now().saturating_add(timeout), signal(cx, args, true)?);
    while !timeout.is_zero() && cx.session.overview().sessions.contains_key(&pid) {
        if cx.session.now() >= end {
            return Ok(false.into());
        }
        sleep(cx, &[Value::Float(0.02)])?;
    }
    Ok(is_signalled)
}

fn sleep(cx: &mut Context, seconds: &[Value]) -> Result<Value> {
    let duration = Duration::try_from_secs_f64(seconds[0].as_float()?.max(0.0)).unwrap_or(Duration::MAX);
    let end = cx.session.now().saturating_add(duration);
    while let Some(left) = end.checked_sub(cx.session.now()).filter(|left| !left.is_zero()) {
        cx.session.process.park(left.min(Duration::from_millis(50)));
        cx.check_interrupts()?;
    }
    Ok(Value::text(""))
}

fn signal(cx: &mut Context, args: &[Value], terminates: bool) -> Result<Value> {
    let pid = args[0].as_int()?;
    let outcome = cx.session.signal(pid as u32, terminates);
    match outcome {
        Signalled::Missing => cx.session.warning(error!(WARNING, "PID {pid} is not a session on a reachable node")),
        Signalled::Refused => bail!(INSUFFICIENT_PRIVILEGE, "must be a superuser to signal another user's session"),
        Signalled::Done => {}
    }
    cx.check_interrupts().map(|()| Value::Bool(outcome == Signalled::Done))
}

fn lock_name(key: &[Value]) -> Result<LockName> {
    Ok(match key {
        [high, low] => {
            LockName::Advisory { key: high.as_int()? << 32 | i64::from(low.as_int()? as u32), is_pair: true }
        }
        _ => LockName::Advisory { key: key[0].as_int()?, is_pair: false },
    })
}

fn lock(cx: &mut Context, key: &[Value], mode: LockMode, wait: LockWait) -> Result<Value> {
    Ok(lock_result(cx.txn.lock(lock_name(key)?, mode, wait)?, wait))
}

fn lock_for_session(cx: &mut Context, key: &[Value], mode: LockMode, wait: LockWait) -> Result<Value> {
    Ok(lock_result(cx.txn.lock_for_session(lock_name(key)?, mode, wait)?, wait))
}

fn lock_result(is_granted: bool, wait: LockWait) -> Value {
    if matches!(wait, Wait) { Value::text("") } else { Value::Bool(is_granted) }
}

fn unlock(cx: &mut Context, key: &[Value], mode: LockMode) -> Result<Value> {
    let was_held = cx.txn.unlock_for_session(&lock_name(key)?, mode);
    if !was_held {
        cx.session.warning(error!(WARNING, "the session does not hold this lock"));
    }
    Ok(Value::Bool(was_held))
}

fn unlock_all(cx: &mut Context, _: &[Value]) -> Result<Value> {
    cx.txn.unlock_all_for_session();
    Ok(Value::text(""))
}

fn set_seed(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let fraction = args[0].as_float()?;
    if !(-1.0..=1.0).contains(&fraction) {
        bail!(INVALID_PARAMETER_VALUE, "setseed parameter {fraction} is out of allowed range [-1,1]");
    }
    cx.session.seed.set(Some(Seed::new((((1u64 << 52) - 1) as f64 * fraction) as i64 as u64)));
    Ok(Value::text(""))
}
