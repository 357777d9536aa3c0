//! The supported encodings. `encoding_rs` has the tables that browsers use, and this lists how PostgreSQL's differ.

use encoding_rs::{
    BIG5, EUC_JP, EUC_KR, GB18030, GBK, IBM866, ISO_8859_2, ISO_8859_3, ISO_8859_4, ISO_8859_5, ISO_8859_6, ISO_8859_7,
    ISO_8859_8, ISO_8859_10, ISO_8859_13, ISO_8859_14, ISO_8859_15, ISO_8859_16, KOI8_R, KOI8_U, SHIFT_JIS, UTF_8,
    WINDOWS_874, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252, WINDOWS_1253, WINDOWS_1254, WINDOWS_1255, WINDOWS_1256,
    WINDOWS_1257, WINDOWS_1258,
};

/// How bytes outside ASCII form characters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// One byte, with control characters from 0x80 to 0x9f.
    Iso,
    /// One byte.
    CodePage,
    /// Two bytes from 0xa1 on.
    Euc,
    /// Like `Euc`, with two more sets behind a prefix.
    EucJp,
    ShiftJis,
    /// Two bytes, of which the second can look like ASCII.
    DoubleByte,
    Gb18030,
}

/// The first and last codes of some ranges.
type Codes = &'static [(u32, u32)];

/// The first and last codes of some ranges, and the code point of the first.
type Mapping = &'static [(u32, u32, u32)];

pub(super) fn contains(codes: Codes, code: u32) -> bool {
    codes.iter().any(|(first, last)| (*first..=*last).contains(&code))
}

pub(super) struct Charset {
    /// Its number in `pg_database` and `pg_encoding_to_char`.
    pub number: i64,
    /// The name and its aliases, separated by spaces.
    pub names: &'static str,
    pub form: Form,
    pub base: &'static encoding_rs::Encoding,
    /// Codes whose characters are not those of `base`.
    pub changed: Mapping,
    /// Codes that only `base` has.
    pub unassigned: Codes,
    /// Codes that are written only if their character has no other.
    pub duplicates: Codes,
    /// Characters that are written as the code of a similar one.
    pub substitutes: &'static [(char, u32)],
}

const fn charset(number: i64, names: &'static str, form: Form, base: &'static encoding_rs::Encoding) -> Charset {
    Charset { number, names, form, base, changed: &[], unassigned: &[], duplicates: &[], substitutes: &[] }
}

/// The first two need no conversion.
pub(super) static CHARSETS: [Charset; 37] = [
    charset(6, "UTF8 UNICODE", Form::CodePage, UTF_8),
    charset(0, "SQL_ASCII", Form::CodePage, UTF_8),
    charset(8, "LATIN1 ISO88591", Form::Iso, WINDOWS_1252),
    charset(9, "LATIN2 ISO88592", Form::Iso, ISO_8859_2),
    charset(10, "LATIN3 ISO88593", Form::Iso, ISO_8859_3),
    charset(11, "LATIN4 ISO88594", Form::Iso, ISO_8859_4),
    charset(12, "LATIN5 ISO88599", Form::Iso, WINDOWS_1254),
    charset(13, "LATIN6 ISO885910", Form::Iso, ISO_8859_10),
    charset(14, "LATIN7 ISO885913", Form::Iso, ISO_8859_13),
    charset(15, "LATIN8 ISO885914", Form::Iso, ISO_8859_14),
    charset(16, "LATIN9 ISO885915", Form::Iso, ISO_8859_15),
    charset(17, "LATIN10 ISO885916", Form::Iso, ISO_8859_16),
    charset(25, "ISO_8859_5", Form::Iso, ISO_8859_5),
    charset(26, "ISO_8859_6", Form::Iso, ISO_8859_6),
    charset(27, "ISO_8859_7", Form::Iso, ISO_8859_7),
    charset(28, "ISO_8859_8", Form::Iso, ISO_8859_8),
    charset(20, "WIN866 WINDOWS866 ALT", Form::CodePage, IBM866),
    charset(21, "WIN874 WINDOWS874", Form::CodePage, WINDOWS_874),
    charset(29, "WIN1250 WINDOWS1250", Form::CodePage, WINDOWS_1250),
    charset(23, "WIN1251 WINDOWS1251 WIN", Form::CodePage, WINDOWS_1251),
    charset(24, "WIN1252 WINDOWS1252", Form::CodePage, WINDOWS_1252),
    charset(30, "WIN1253 WINDOWS1253", Form::CodePage, WINDOWS_1253),
    charset(31, "WIN1254 WINDOWS1254", Form::CodePage, WINDOWS_1254),
    Charset { unassigned: &[(0xca, 0xca)], ..charset(32, "WIN1255 WINDOWS1255", Form::CodePage, WINDOWS_1255) },
    charset(18, "WIN1256 WINDOWS1256", Form::CodePage, WINDOWS_1256),
    charset(33, "WIN1257 WINDOWS1257", Form::CodePage, WINDOWS_1257),
    charset(19, "WIN1258 WINDOWS1258 ABC TCVN TCVN5712 VSCII", Form::CodePage, WINDOWS_1258),
    charset(22, "KOI8R KOI8", Form::CodePage, KOI8_R),
    Charset { changed: &[(0xae, 0xae, 0x255d), (0xbe, 0xbe, 0x256c)], ..charset(34, "KOI8U", Form::CodePage, KOI8_U) },
    Charset {
        changed: EUC_JP_CHANGED,
        unassigned: &[(0xf9a1, 0xfcfe), (0x8fa2b7, 0x8fa2b7)],
        substitutes: &[('¦', 0x8fa2c3)],
        ..charset(1, "EUC_JP", Form::EucJp, EUC_JP)
    },
    Charset {
        duplicates: &[(0x8754, 0x875d), (0x8782, 0x8782), (0x8784, 0x8784), (0x878a, 0x878a), (0xed40, 0xeefc)],
        substitutes: SJIS_SUBSTITUTES,
        ..charset(35, "SJIS SHIFTJIS MSKANJI WIN932 WINDOWS932", Form::ShiftJis, SHIFT_JIS)
    },
    Charset { changed: &[(0xa2e8, 0xa2e8, 0x327e)], ..charset(3, "EUC_KR", Form::Euc, EUC_KR) },
    Charset {
        changed: &[(0xa2e8, 0xa2e8, 0x327e), (0xc9a1, 0xc9fe, 0xe000), (0xfea1, 0xfefe, 0xe05e)],
        ..charset(38, "UHC WIN949 WINDOWS949", Form::DoubleByte, EUC_KR)
    },
    Charset {
        changed: &[(0xa1a4, 0xa1a4, 0x30fb), (0xa1aa, 0xa1aa, 0x2015)],
        unassigned: &[(0xa2a1, 0xa2b0), (0xa2e3, 0xa2e3), (0xa6d9, 0xa6fe), (0xa8bb, 0xa8c4), (0xf8a1, 0xfefe)],
        ..charset(2, "EUC_CN", Form::Euc, GBK)
    },
    Charset {
        unassigned: GBK_UNASSIGNED,
        substitutes: &[('€', 0x80)],
        ..charset(37, "GBK WIN936 WINDOWS936", Form::DoubleByte, GBK)
    },
    Charset { changed: GB18030_CHANGED, ..charset(39, "GB18030", Form::Gb18030, GB18030) },
    Charset {
        changed: BIG5_CHANGED,
        unassigned: &[(0x8000, 0xa0ff), (0xa3c0, 0xa3e1), (0xc7fd, 0xc8fe), (0xf9dd, 0xfefe)],
        duplicates: &[(0xa1fe, 0xa240), (0xa2cc, 0xa2ce)],
        ..charset(36, "BIG5 WIN950 WINDOWS950", Form::DoubleByte, BIG5)
    },
];

/// The numbers and names of PostgreSQL's other encodings.
pub(super) const UNSUPPORTED: [(i64, &str); 5] =
    [(4, "EUC_TW"), (5, "EUC_JIS_2004"), (7, "MULE_INTERNAL"), (40, "JOHAB"), (41, "SHIFT_JIS_2004")];

#[rustfmt::skip]
const SJIS_SUBSTITUTES: &[(char, u32)] = &[
    ('¢', 0x8191), ('£', 0x8192), ('¥', 0x5c), ('¬', 0x81ca), ('‖', 0x8161), ('‾', 0x7e), ('−', 0x817c), ('〜', 0x8160),
];

/// What GB 18030 has added to GBK.
#[rustfmt::skip]
const GBK_UNASSIGNED: Codes = &[
    (0xa2e3, 0xa2e3), (0xa3a0, 0xa3a0), (0xa6d9, 0xa6df), (0xa6ec, 0xa6ed), (0xa6f3, 0xa6f3), (0xa8bc, 0xa8bc),
    (0xa8bf, 0xa8bf), (0xa989, 0xa995), (0xfe50, 0xfefe),
];

/// The edition of 2000, in which these were private characters.
#[rustfmt::skip]
const GB18030_CHANGED: Mapping = &[
    (0xa3a0, 0xa3a0, 0xe5e5), (0xa6d9, 0xa6df, 0xe78d), (0xa6ec, 0xa6ed, 0xe794), (0xa6f3, 0xa6f3, 0xe796),
    (0xa8bc, 0xa8bc, 0xe7c7), (0xfe59, 0xfe59, 0xe81e), (0xfe61, 0xfe61, 0xe826), (0xfe66, 0xfe67, 0xe82b),
    (0xfe6d, 0xfe6d, 0xe832), (0xfe7e, 0xfe7e, 0xe843), (0xfe90, 0xfe90, 0xe854), (0xfea0, 0xfea0, 0xe864),
    (0x8135f437, 0x8135f437, 0x1e3f),
];

/// Some punctuation, and another order of kana, Cyrillic letters and enclosed numbers.
#[rustfmt::skip]
const BIG5_CHANGED: Mapping = &[
    (0xa145, 0xa145, 0x2022), (0xa14e, 0xa14e, 0xff64), (0xa1c2, 0xa1c2, 0x203e), (0xa1e3, 0xa1e3, 0x223c),
    (0xa1f2, 0xa1f2, 0x2641), (0xa1f3, 0xa1f3, 0x2609), (0xa241, 0xa241, 0xff0f), (0xa242, 0xa242, 0xff3c),
    (0xa244, 0xa244, 0xa5), (0xa246, 0xa247, 0xa2), (0xc6a1, 0xc6a1, 0x30fe), (0xc6a2, 0xc6a3, 0x309d),
    (0xc6a4, 0xc6a4, 0x3005), (0xc6a5, 0xc6f7, 0x3041), (0xc6f8, 0xc6fe, 0x30a1), (0xc740, 0xc77e, 0x30a8),
    (0xc7a1, 0xc7b0, 0x30e7), (0xc7b1, 0xc7b2, 0x414), (0xc7b3, 0xc7b3, 0x401), (0xc7b4, 0xc7ba, 0x416),
    (0xc7bb, 0xc7cd, 0x423), (0xc7ce, 0xc7ce, 0x451), (0xc7cf, 0xc7e8, 0x436), (0xc7e9, 0xc7f2, 0x2460),
    (0xc7f3, 0xc7fc, 0x2474),
];

/// The broken bar, and IBM's extensions, which include kanji of common family names.
#[rustfmt::skip]
const EUC_JP_CHANGED: Mapping = &[
    (0x8fa2c3, 0x8fa2c3, 0xffe4), (0x8ff3f3, 0x8ff3fc, 0x2170), (0x8ff3fd, 0x8ff3fe, 0x2160),
    (0x8ff4a1, 0x8ff4a8, 0x2162), (0x8ff4a9, 0x8ff4a9, 0xff07), (0x8ff4aa, 0x8ff4aa, 0xff02),
    (0x8ff4ab, 0x8ff4ab, 0x3231), (0x8ff4ac, 0x8ff4ac, 0x2116), (0x8ff4ad, 0x8ff4ad, 0x2121),
    (0x8ff4ae, 0x8ff4ae, 0x70bb), (0x8ff4af, 0x8ff4af, 0x4efc), (0x8ff4b0, 0x8ff4b0, 0x50f4),
    (0x8ff4b1, 0x8ff4b1, 0x51ec), (0x8ff4b2, 0x8ff4b2, 0x5307), (0x8ff4b3, 0x8ff4b3, 0x5324),
    (0x8ff4b4, 0x8ff4b4, 0xfa0e), (0x8ff4b5, 0x8ff4b5, 0x548a), (0x8ff4b6, 0x8ff4b6, 0x5759),
    (0x8ff4b7, 0x8ff4b8, 0xfa0f), (0x8ff4b9, 0x8ff4b9, 0x589e), (0x8ff4ba, 0x8ff4ba, 0x5bec),
    (0x8ff4bb, 0x8ff4bb, 0x5cf5), (0x8ff4bc, 0x8ff4bc, 0x5d53), (0x8ff4bd, 0x8ff4bd, 0xfa11),
    (0x8ff4be, 0x8ff4be, 0x5fb7), (0x8ff4bf, 0x8ff4bf, 0x6085), (0x8ff4c0, 0x8ff4c0, 0x6120),
    (0x8ff4c1, 0x8ff4c1, 0x654e), (0x8ff4c2, 0x8ff4c2, 0x663b), (0x8ff4c3, 0x8ff4c3, 0x6665),
    (0x8ff4c4, 0x8ff4c4, 0xfa12), (0x8ff4c5, 0x8ff4c5, 0xf929), (0x8ff4c6, 0x8ff4c6, 0x6801),
    (0x8ff4c7, 0x8ff4c8, 0xfa13), (0x8ff4c9, 0x8ff4c9, 0x6a6b), (0x8ff4ca, 0x8ff4ca, 0x6ae2),
    (0x8ff4cb, 0x8ff4cb, 0x6df8), (0x8ff4cc, 0x8ff4cc, 0x6df2), (0x8ff4cd, 0x8ff4cd, 0x7028),
    (0x8ff4ce, 0x8ff4cf, 0xfa15), (0x8ff4d0, 0x8ff4d0, 0x7501), (0x8ff4d1, 0x8ff4d1, 0x7682),
    (0x8ff4d2, 0x8ff4d2, 0x769e), (0x8ff4d3, 0x8ff4d3, 0xfa17), (0x8ff4d4, 0x8ff4d4, 0x7930),
    (0x8ff4d5, 0x8ff4d8, 0xfa18), (0x8ff4d9, 0x8ff4d9, 0x7ae7), (0x8ff4da, 0x8ff4db, 0xfa1c),
    (0x8ff4dc, 0x8ff4dc, 0x7da0), (0x8ff4dd, 0x8ff4dd, 0x7dd6), (0x8ff4de, 0x8ff4de, 0xfa1e),
    (0x8ff4df, 0x8ff4df, 0x8362), (0x8ff4e0, 0x8ff4e0, 0xfa1f), (0x8ff4e1, 0x8ff4e1, 0x85b0),
    (0x8ff4e2, 0x8ff4e3, 0xfa20), (0x8ff4e4, 0x8ff4e4, 0x8807), (0x8ff4e5, 0x8ff4e5, 0xfa22),
    (0x8ff4e6, 0x8ff4e6, 0x8b7f), (0x8ff4e7, 0x8ff4e7, 0x8cf4), (0x8ff4e8, 0x8ff4e8, 0x8d76),
    (0x8ff4e9, 0x8ff4eb, 0xfa23), (0x8ff4ec, 0x8ff4ec, 0x90de), (0x8ff4ed, 0x8ff4ed, 0xfa26),
    (0x8ff4ee, 0x8ff4ee, 0x9115), (0x8ff4ef, 0x8ff4f0, 0xfa27), (0x8ff4f1, 0x8ff4f1, 0x9592),
    (0x8ff4f2, 0x8ff4f2, 0xf9dc), (0x8ff4f3, 0x8ff4f3, 0xfa29), (0x8ff4f4, 0x8ff4f4, 0x973b),
    (0x8ff4f5, 0x8ff4f5, 0x974d), (0x8ff4f6, 0x8ff4f6, 0x9751), (0x8ff4f7, 0x8ff4f9, 0xfa2a),
    (0x8ff4fa, 0x8ff4fa, 0x999e), (0x8ff4fb, 0x8ff4fb, 0x9ad9), (0x8ff4fc, 0x8ff4fc, 0x9b72),
    (0x8ff4fd, 0x8ff4fd, 0xfa2d), (0x8ff4fe, 0x8ff4fe, 0x9ed1),
];
