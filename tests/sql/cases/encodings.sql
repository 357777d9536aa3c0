SELECT e, convert_to('Größe', e) FROM unnest('{LATIN1,LATIN2,LATIN9,WIN1250,WIN1252,UTF8,SQL_ASCII,GB18030}'::name[]) e;
SELECT e, convert_to('Жук', e) FROM unnest('{WIN1251,KOI8R,KOI8U,WIN866,ISO_8859_5,SJIS,EUC_JP,GBK,EUC_KR}'::name[]) e;
SELECT e, convert_from(convert_to('中文', e), e), length(convert_to('中文', e), e) FROM unnest('{SJIS,EUC_JP,EUC_CN,BIG5,UHC}'::name[]) e;
SELECT convert('\xe9', 'latin1', 'utf-8'), convert('\xc6', 'win1251', 'koi8r'), convert_from('\x80', 'latin1') = chr(128);
SELECT convert_to('€', 'LATIN1');
SELECT convert_from('\x81', 'WIN1252');
SELECT convert_from('\xe9', 'UTF8');
SELECT convert_from('\x6100', 'LATIN1');
SELECT convert_from('\x95', 'SJIS');
SELECT convert_to('a', 'UTF16');
SELECT pg_encoding_to_char(24), pg_encoding_to_char(99), pg_char_to_encoding('iso-8859-15'), pg_char_to_encoding('x');
SET client_encoding = 'UTF16';
SET NAMES 'iso-8859-1';
SELECT pg_client_encoding(), current_setting('client_encoding'), length('é');
RESET client_encoding;

CREATE TABLE words (word text);
COPY words FROM STDIN (ENCODING 'LATIN1');
é
\.
COPY words TO STDOUT (ENCODING 'LATIN1');
COPY words FROM STDIN (ENCODING 'UTF16');
\.
COPY (SELECT '€') TO STDOUT (ENCODING 'LATIN1');

-- The end marker can follow data, except in CSV.
COPY words FROM STDIN;
escaped\\.
last\.
ignored
\.
COPY words FROM STDIN;
a\.b
\.
COPY words FROM STDIN (FORMAT csv);
data\.
\.too
\.
SELECT * FROM words;
