//! The abbreviations of time zones. Their meanings are those of PostgreSQL 15's set `Default`.

/// By their minutes east of Greenwich.
const FIXED: &[(i32, &str)] = &[
    (-600, "HST TAHT"),
    (-570, "MART"),
    (-540, "AKST GAMT"),
    (-480, "AKDT PST"),
    (-420, "MST PDT"),
    (-360, "CST GALT MDT"),
    (-300, "ACT CDT COT EST PET"),
    (-240, "AMT AST BOT EDT"),
    (-210, "NFT NST"),
    (-180, "ADT BRA BRT CLST GFT PMST PYST UYT WGT"),
    (-150, "NDT"),
    (-120, "BRST FNT PMDT UYST WGST"),
    (-60, "AZOT EGT FNST"),
    (0, "AZOST EGST GMT UCT UT UTC WET Z ZULU"),
    (60, "BST CET MET MEZ WAT WETDST"),
    (120, "BDST CEST CETDST EET IST MEST MESZ METDST SAST"),
    (180, "EAT EEST EETDST FET IDT"),
    (210, "IRT"),
    (240, "MSD MUT RET SCT"),
    (270, "AFT"),
    (300, "MUST MVT PKT TFT TJT UZT"),
    (345, "NPT"),
    (360, "ALMT BDT BTT KGST PKST UZST XJT YEKST"),
    (390, "MMT"),
    (420, "ALMST CXT ICT WAST"),
    (480, "AWST BNT BORT CCT HKT MYT PHT WADT"),
    (525, "ACWST"),
    (540, "AWSST JAYT JST KST PWT ULAST WDT"),
    (570, "ACST CAST"),
    (600, "AEST CHUT DDUT KDT LIGT MPT PGT TRUT YAPT"),
    (630, "ACDT ACSST CADT LHST SADT"),
    (660, "AEDT AESST PONT VUT"),
    (720, "FJT GILT MHT NZST NZT TVT WAKT WFT"),
    (765, "CHAST"),
    (780, "FJST NZDT TOT"),
    (825, "CHADT"),
];

/// Those whose offset has changed, each with the zone that tells how.
const CHANGING: &str = "AMST=Asia/Yerevan ANAST=Asia/Anadyr ANAT=Asia/Anadyr ARST=America/Argentina/Buenos_Aires \
    ART=America/Argentina/Buenos_Aires AZST=Asia/Baku AZT=Asia/Baku CKT=Pacific/Rarotonga \
    CLT=America/Santiago DAVT=Antarctica/Davis EASST=Pacific/Easter EAST=Pacific/Easter \
    FKST=Atlantic/Stanley FKT=Atlantic/Stanley GEST=Asia/Tbilisi GET=Asia/Tbilisi GYT=America/Guyana \
    IOT=Indian/Chagos IRKST=Asia/Irkutsk IRKT=Asia/Irkutsk KGT=Asia/Bishkek KOST=Pacific/Kosrae \
    KRAST=Asia/Krasnoyarsk KRAT=Asia/Krasnoyarsk LHDT=Australia/Lord_Howe LINT=Pacific/Kiritimati \
    LKT=Asia/Colombo MAGST=Asia/Magadan MAGT=Asia/Magadan MAWT=Antarctica/Mawson MSK=Europe/Moscow \
    NOVST=Asia/Novosibirsk NOVT=Asia/Novosibirsk NUT=Pacific/Niue OMSST=Asia/Omsk OMST=Asia/Omsk \
    PETST=Asia/Kamchatka PETT=Asia/Kamchatka PYT=America/Asuncion SGT=Asia/Singapore TKT=Pacific/Fakaofo \
    TMT=Asia/Ashgabat ULAT=Asia/Ulaanbaatar VET=America/Caracas VLAST=Asia/Vladivostok \
    VLAT=Asia/Vladivostok VOLT=Europe/Volgograd YAKST=Asia/Yakutsk YAKT=Asia/Yakutsk \
    YEKT=Asia/Yekaterinburg";

/// The seconds east of Greenwich.
pub(super) fn fixed_offset(text: &str) -> Option<i32> {
    let found = FIXED.iter().find(|(_, names)| names.split(' ').any(|name| name.eq_ignore_ascii_case(text)));
    found.map(|(minutes, _)| minutes * 60)
}

/// The abbreviation in upper case, and the name of its zone.
pub(super) fn changing(text: &str) -> Option<(&'static str, &'static str)> {
    CHANGING.split(' ').filter_map(|pair| pair.split_once('=')).find(|(name, _)| name.eq_ignore_ascii_case(text))
}
