//! The syntax that PostgreSQL lacks, and that therefore cannot be compared with it.

use std::time::Duration;

use lc_sql_syntax::ast::{AlterAction, AsOf, DatabaseRegions, Ddl, Locality, Statement, Survival};
use lc_sql_syntax::parse;
use lc_sql_types::SqlState;

fn statement(text: &str) -> Statement {
    parse(text).unwrap().remove(0)
}

#[test]
fn a_system_time_applies_to_its_whole_statement_and_to_no_other() {
    let ten = Duration::from_secs(10);
    for (text, time) in [
        ("SELECT * FROM t @ follower_read_timestamp() WHERE a", AsOf::FollowerRead),
        ("EXPLAIN SELECT FROM t JOIN u USING (a) @ '-10s'", AsOf::Ago(ten)),
        ("COPY (SELECT (SELECT a FROM t AS of @ INTERVAL '-10s')) TO STDOUT", AsOf::Ago(ten)),
        ("DECLARE c CURSOR FOR SELECT FROM f() @ with_max_staleness('10s'::interval)", AsOf::MaxStaleness(ten)),
    ] {
        let statements = parse(&format!("{}; SELECT", text.replace('@', "AS OF SYSTEM TIME"))).unwrap();
        assert_eq!(Vec::from_iter(statements.iter().map(Statement::as_of)), [Some(time), None], "{text}");
    }
}

#[test]
fn each_spelling_of_a_locality_is_known() {
    for (text, locality) in [
        ("GLOBAL", Locality::Global),
        ("REGIONAL", Locality::RegionalByTable(None)),
        ("REGIONAL BY TABLE IN PRIMARY REGION", Locality::RegionalByTable(None)),
        ("REGIONAL IN \"eu-west\"", Locality::RegionalByTable(Some("eu-west".into()))),
        ("REGIONAL BY ROW", Locality::RegionalByRow(None)),
        ("REGIONAL BY ROW AS home", Locality::RegionalByRow(Some("home".into()))),
    ] {
        let Statement::Ddl(ddl) = statement(&format!("ALTER TABLE t SET LOCALITY {text}")) else { panic!("{text}") };
        assert!(matches!(*ddl, Ddl::Alter { actions, .. } if actions == [AlterAction::SetLocality(locality.clone())]));
    }
}

#[test]
fn a_new_database_has_regions_beside_its_options() {
    let text = "CREATE DATABASE d ENCODING utf8 PRIMARY REGION a REGIONS = b, 'c' SURVIVE ZONE FAILURE";
    let Statement::CreateDatabase { options, regions: found, .. } = statement(text) else { panic!() };
    let (primary, regions) = (Some("a".into()), vec!["b".into(), "c".into()]);
    assert_eq!((options.len(), found), (1, DatabaseRegions { primary, regions, survival: Some(Survival::Zone) }));
}

#[test]
fn a_clause_that_cannot_take_effect_is_refused() {
    let (unsupported, wrong) = (SqlState::FEATURE_NOT_SUPPORTED, SqlState::SYNTAX_ERROR);
    for (text, state) in [
        ("INSERT INTO t SELECT FROM u @ '-1s'", unsupported),
        ("CREATE VIEW v AS SELECT FROM u @ '-1s'", unsupported),
        ("SELECT FROM t @ '-1s' UNION SELECT FROM t @ '-2s'", unsupported),
        ("SELECT FROM t @ '2024-01-01 10:00'", unsupported),
        ("SELECT FROM t @ '1s'", SqlState::INVALID_PARAMETER_VALUE),
        ("SET SESSION CHARACTERISTICS AS TRANSACTION @ '-1s'", unsupported),
        ("BEGIN @ '-1s', READ WRITE", wrong),
        ("CREATE DATABASE d PRIMARY REGION a PRIMARY REGION b", wrong),
        ("ALTER DATABASE d SET SECONDARY REGION a", unsupported),
        ("ALTER INDEX i CONFIGURE ZONE DISCARD", unsupported),
        ("ALTER TABLE t CONFIGURE ZONE USING constraints = '', constraints = ''", wrong),
        ("CREATE USER u LOGIN NOLOGIN", wrong),
        ("GRANT ALL ON t TO u WITH GRANT OPTION", unsupported),
    ] {
        let text = text.replace('@', "AS OF SYSTEM TIME");
        assert_eq!(parse(&text).unwrap_err().state, state, "{text}");
    }
}
