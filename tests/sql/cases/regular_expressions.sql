-- The recording server has the locale C, so the cases outside ASCII name a collation.
SELECT regexp_replace('Crème & Brûlée! Пекарня? 東京。' COLLATE "und-x-icu", '[^\w &]', '', 'g');
SELECT s, s ~ '^[[:alpha:]]+$', s ~ '^[[:upper:]]', s ~ '\s', s ~* '^zoË', s ~ '\mÄ' FROM (VALUES ('Zoë' COLLATE "und-x-icu"), ('Émile'), ('a b'), ('x_1'), ('zu Ärger')) v(s);

-- The longest match, and its division among the groups.
SELECT substring('notes.docx' FROM '\.(doc|docx)'), regexp_replace('Bakery Incorporated', ' (Inc|Incorporated)', '');
SELECT substring('ab1234' FROM '[a-z]*?([0-9]{1,3})'), substring('ab1234' FROM '[a-z]*([0-9]{1,3})');
SELECT regexp_match('seashells', '(sea|seas)(hell|shells)'), regexp_match('xyz', '(.*)(.*)'), regexp_match('xyz', '(.*?)(.*)');
SELECT regexp_match('k=17;', '(.*?)(\d+)(.*)'), regexp_match('k=17;', '(?:(.*?)(\d+)(.*)){1,1}');
SELECT regexp_match('ababc', '(a|b)*c'), regexp_match('c', '(a|b)*c'), regexp_match('aab', '(a*)+b'), regexp_match('ab', '(a)|(b)');
SELECT regexp_matches('one two', '\w*', 'g');
SELECT regexp_split_to_array('a, b ,c', '\s*,\s*'), regexp_split_to_array('abc', ''), regexp_count('aaaa', 'a{1,2}?');
SELECT substring('release-12.4' SIMILAR '%#"[0-9.]+#"' ESCAPE '#'), 'abab' SIMILAR TO '(a|ab)+';

-- Back references and lookaround.
SELECT regexp_replace('it is is the the end', '\m(\w+) \1\M', '\1', 'g'), 'Abab' ~* '^(ab)\1$', 'Abab' ~ '^(.b)\1$';
SELECT regexp_match('say "it''s" now', '(["''])(.*?)\1'), 'aaaaaaa' ~ '^(aa+)\1+$', 'aaaaaaaaa' ~ '^(aa+)\1+$';
SELECT regexp_replace('1234567', '(?<=\d)(?=(\d{3})+$)', ',', 'g'), regexp_substr('$5 €6 7', '(?<![$€])\d');
SELECT p, p ~ '^(?=.*\d)(?=.*[A-Z])(?!.*\s).{6,}$' FROM (VALUES ('Secret1'), ('secret1'), ('Sec ret1'), ('S1')) v(p);

-- Flags, escapes and the other syntaxes.
SELECT regexp_replace(E'a\nb', '^', '>', 'gn'), E'a\nb' ~ 'a.b', E'a\nb' ~ '(?n)a.b', 'ab' ~ '(?x) a  b # both';
SELECT 'a+b' ~ '***=a+b', 'a+b' ~ '(?b)^a+b$', 'aab' ~ '(?b)^\(a\)\1b\{1\}$', 'd' ~ '(?e)\d', 'A' ~ '\101', 'é' ~ '\u00e9';
SELECT '-' ~ '[[.hyphen.]]', ']' ~ '[]a]', 'b' ~ '[^[:digit:]a]', '5' ~ '[\D]', 'x{' ~ 'x{';
SELECT 'a' ~ '(a';
SELECT 'a' ~ '(a)\2';
SELECT 'a' ~ 'a{3,2}';
SELECT 'a' ~ 'a**';
SELECT 'a' ~ '[z-a]';
SELECT 'a' ~ '(a)(?=\1)';
SELECT regexp_like('a', 'a', 'z');

-- Without back references, no pattern backtracks.
SELECT repeat('a', 20000) ~ '^(a+)+b', length((regexp_match(repeat('ab', 2000), '^(a|ab|b)*(.*)$'))[1]);
