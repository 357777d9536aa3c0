//! An environment, and ordinary and extreme values of each type.

use std::sync::Arc;

use lc_sql_types::{EnumLabel, Environment, FIRST_USER_OID, Moment, Result, Style, Type, Value, Zone, bail};

pub const MOOD: Type = Type::enumeration(FIRST_USER_OID);
pub const ENV: &Session = &Session { cancelled: false };

pub struct Session {
    pub cancelled: bool,
}

impl Environment for Session {
    fn time_zone(&self) -> Zone {
        Zone::parse("America/New_York").unwrap()
    }

    fn style(&self) -> Style {
        Style::default()
    }

    fn unix_micros(&self, _: Moment) -> i64 {
        1_700_000_000_123_456
    }

    fn random(&self) -> u64 {
        u64::MAX
    }

    fn check_interrupt(&self) -> Result<()> {
        if self.cancelled { bail!(QUERY_CANCELED, "cancelled") } else { Ok(()) }
    }

    fn enum_labels(&self, _: u32) -> Result<Arc<[EnumLabel]>> {
        Ok([(-5, "sad"), (7, "happy")].map(|(rank, label)| EnumLabel { rank, label: label.into() }).into())
    }

    fn object_oid(&self, _: Type, name: &str) -> Result<u32> {
        bail!(UNDEFINED_OBJECT, "no {name}")
    }

    fn object_name(&self, _: Type, _: u32) -> Result<Option<String>> {
        Ok(None)
    }
}

/// Text forms, separated by `|`.
pub const TEXTS: &[(Type, &str)] = &[
    (Type::BOOL, "t|f"),
    (Type::INT2, "0|1|-1|32767|-32768"),
    (Type::INT4, "0|1|-1|2|12|2147483647|-2147483648"),
    (Type::INT8, "0|1|-1|255|256|-256|-257|9223372036854775807|-9223372036854775808"),
    (Type::OID, "0|4294967295"),
    (Type::FLOAT4, "0|0.1|-3.4e38|1e-45|NaN|Infinity"),
    (Type::FLOAT8, "0|-0|0.5|1|-2.5|1.7e308|5e-324|NaN|Infinity|-Infinity"),
    (Type::NUMERIC, "0|0.00|1|1.00000000000000000000|-1.5|1e40|1e-40|-9223372036854775808|NaN|Infinity|-Infinity"),
    (Type::TEXT, "|a|é😀 b|%_\\|(a)*|g|epoch|century|hour|Asia/Tokyo|UTC-167|YYYY-MM-DD J RM IW|FM990.9S|%2$*s|hex"),
    (Type::BPCHAR, "| |a|a  |a\t"),
    (Type::NAME, "|utf8|latin1"),
    (Type::CHAR, "|a|\\377"),
    (Type::BYTEA, "|\\x00|\\x0000|\\x01|\\x02|\\xff|%a\\\\"),
    (Type::UUID, "00000000000000000000000000000000|ffffffff-ffff-ffff-ffff-ffffffffffff"),
    (Type::DATE, "2024-02-29|Jan 8, 99|20240101|4714-11-24 BC|5874897-12-31|infinity|-infinity"),
    (Type::TIME, "00:00|1:02:03.456789 pm|24:00"),
    (Type::TIMETZ, "00:00+15:59|12:00+01|11:00Z|24:00-15:59"),
    (Type::TIMESTAMP, "2024-03-10 02:30|4714-11-24 BC|294276-12-31 23:59:59.999999|infinity|-infinity"),
    (Type::TIMESTAMPTZ, "2024-11-03T05:30Z|4714-11-24 00:00Z BC|294276-12-31 23:59:59Z|infinity|-infinity"),
    (
        Type::INTERVAL,
        "0|1 mon|30 days|-1-2 3 4:05:06.7|P1.5Y2WT3S|-2147483648 mons -2147483648 d|9223372036854775807 us",
    ),
    (Type::INET, "0.0.0.0/0|10.1.2.3/8|10.0.0.1|255.255.255.255|::/0|ffff::1"),
    (Type::CIDR, "10/8|::1"),
    (Type::JSON, r#"null|1e9| [1, [2]] |{"a":null,"a":"\ud83d\ude00"}"#),
    (Type::JSONB, r#"null|true|false|1|1.0|"a"|[]|[[]]|[null]|[1,"a"]|{}|{"a":{"b":[1]}}|{"b":1,"aa":2}"#),
    (Type::INT4.array(), "{}|{1}|{NULL}|{1,2}|[0:1]={1,2}|{-2147483648}|[2147483646:2147483646]={2147483647}"),
    (Type::FLOAT8.array(), "{}|{0,0.5,1,NULL}|{NaN}"),
    (Type::TEXT.array(), r#"{}|{""}|{a,b}|{a,NULL}|{-1}|{"null","\"\\ ,"}"#),
    (Type::INT2VECTOR, "|1 2"),
    (MOOD, "sad|happy"),
];

pub fn parse(text: &str, ty: Type) -> Value {
    Value::from_text(text, ty, ENV).unwrap()
}

pub fn values(ty: Type) -> Vec<Value> {
    TEXTS
        .iter()
        .filter(|(own, _)| *own == ty)
        .flat_map(|(_, texts)| texts.split('|'))
        .map(|text| parse(text, ty))
        .collect()
}
