-- Tokens.
SELECT 1>-1, 1<>-1, 2*-3, 1=-1, 2- -2, 1+/* a /* nested */ comment */1, 3>=+3, 1!=2;
SELECT 1., .5, 1e3, 1.5E-2, -2147483648, -9223372036854775808, 9223372036854775808, - - 1;
SELECT 'it''s', E'a\tb\'\\\101\x41\u00e9\U0001F600\ud83d\ude00\q', E'\xc3\xa9', $$a'b$$, $x$ $$ $x$, N'a';
SELECT U&'d\0061t\+000061\\', U&'d!0061' UESCAPE '!' AS U&"\0061";
SELECT 'one' -- continued
  'two';
SELECT 1 AS "A""b", 2 AS Ünï, 3 a$1, 4 AS select, 5 name, 6 table;
SELECT 1 AS aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaéé;
SELECT 'one' 'two';
SELECT 1L;
SELECT 0x1f;
SELECT 1_000;
SELECT 1e+;
SELECT $1a;
SELECT "";
SELECT 'é', 'open;
SELECT 1 /* open;
SELECT $a$ open;
SELECT E'\xff';
SELECT E'\0';
SELECT E'\u12';
SELECT E'\ud83d';
SELECT U&'ab\12';
SELECT 'ééé' FROM FROM;

-- Precedence.
SELECT 2 + 3 * 4, -2 ^ 2, 2 ^ 3 ^ 2, 1 << 2 + 1, 1 | 2 & 4, ~ 1 + 1, @ -3 + 1, 'a' || 1 + 2, 2 OPERATOR(pg_catalog.*) 3 + 1;
SELECT NOT 1 = 2, NOT NULL IS NULL, 1 = 1 IS TRUE, true OR true AND false, 1 IS NULL IS NULL, 1 ISNULL, 1 NOTNULL;
SELECT 1 BETWEEN 0 AND 2 AND true, 1 IN (1) = true, true = 'a' LIKE 'a', 2 NOT BETWEEN SYMMETRIC 3 AND 1, true = NOT false;
SELECT 1 IS DISTINCT FROM 2 AND false, 'a%' LIKE 'a!%' ESCAPE '!', 'a' NOT ILIKE ALL (ARRAY['A']), 'ab' SIMILAR TO 'a' || '_';
SELECT 1 < 2 < 3;
SELECT 1 = 1 = true;
SELECT 'a' LIKE 'a' LIKE 'a';
SELECT -1::text;
SELECT 1 UNION SELECT 2 INTERSECT SELECT 3 EXCEPT SELECT 4;

-- Special forms and the names of their columns.
SELECT EXTRACT(year FROM DATE '2020-01-02'), POSITION('b' IN 'abc'), OVERLAY('abc' PLACING 'x' FROM 2 FOR 1);
SELECT SUBSTRING('abc' FROM 2), SUBSTRING('abc' FOR 2), SUBSTRING('abc' FOR 1 FROM 2), SUBSTRING('abc', 1, 1);
SELECT TRIM(' a '), TRIM(LEADING 'x' FROM 'xax'), TRIM(TRAILING FROM 'a '), TRIM('xax', 'x'), left('ab', 1);
SELECT TIMESTAMP(0) WITH TIME ZONE '2020-01-01' AT TIME ZONE 'UTC', DOUBLE PRECISION '1', CHAR 'ab', 'ab'::char, pg_catalog.int4 '1';
SELECT INTERVAL '1' DAY, INTERVAL '1-2' YEAR TO MONTH, INTERVAL '1.55' SECOND(1), INTERVAL(0) '1.5 s', '1 2:03:04'::interval DAY TO MINUTE;
SELECT 1::float(24), 1::float(25), 1::dec(3, 1), 'a'::national character varying(2), '{1}'::int ARRAY, '{1}'::int[3];
SELECT true, CASE 1 WHEN 1 THEN 2 END, CASE WHEN true THEN 1 ELSE abs(1) END, (SELECT 1 AS a), (SELECT 1)::text, (ARRAY[1, 2])[2:], ROW(), NULLIF(1, 2);
SELECT (DATE '2020-01-01', DATE '2020-02-01') OVERLAPS (DATE '2020-01-15', DATE '2020-03-01'), make_interval(1, days => 2);
SELECT time, interval, position, double, values, row FROM (VALUES (1, 2, 3, 4, 5, 6)) t(time, interval, position, double, values, row);
SELECT 1::float(54);
SELECT make_interval(days => 2, 1);
SELECT CASE END;
SELECT coalesce();
SELECT left;
SELECT 1 year;
SELECT ARRAY[1][1];
SELECT 1 IN ();

-- Parentheses and clauses.
SELECT ((SELECT 1) + 1), ((SELECT 1) UNION (SELECT 1)), (((SELECT 1))), 1 IN ((SELECT 1), 2), 1 IN ((VALUES (1), (2))), abs((SELECT 1));
SELECT * FROM ((SELECT 1 a) x JOIN ((SELECT 1 a)) y USING (a)) z, ((SELECT 1) LIMIT 1) w;
SELECT * FROM (SELECT 1 a) x JOIN (SELECT 1 b) y LEFT JOIN (SELECT 1 c) z ON b = c ON a = b NATURAL FULL JOIN (SELECT 2 a) v;
SELECT * FROM unnest(ARRAY[1], ARRAY['a', 'b']) WITH ORDINALITY, LATERAL json_to_record('{"k": 1}') AS r(k int);
(VALUES (1), (2), (2) ORDER BY 1 DESC NULLS LAST) OFFSET 0 ROWS FETCH FIRST ROW WITH TIES;
SELECT sum(a) FILTER (WHERE a > 1) OVER (w ROWS 1 PRECEDING EXCLUDE TIES), rank() OVER w FROM generate_series(1, 3) a WINDOW w AS (ORDER BY a);
SELECT a, b, GROUPING(a, b) FROM (VALUES (1, 2)) t(a, b) GROUP BY CUBE (a, b), GROUPING SETS ((), ROLLUP ((a, b)));
SELECT a, b FROM (VALUES (1, 2)) t(a, b) GROUP BY DISTINCT ROLLUP (a, b), ROLLUP (b);
SELECT;
SELECT DISTINCT;
SELECT 1,;
SELECT * FROM (SELECT 1);
SELECT * FROM (pg_class);
SELECT * FROM a.b.c.d;
SELECT * FROM pg_class JOIN pg_type;
(SELECT 1 LIMIT 1) LIMIT 2;
(SELECT 1 ORDER BY 1) ORDER BY 1;
SELECT 1 LIMIT 1, 2;
SELECT 1 ORDER 1;
SELECT 1 FOR NO UPDATE;
SELECT 1 FETCH FIRST ROW WITH TIES;
SELECT sum(1) OVER (ROWS UNBOUNDED FOLLOWING);
SELECT sum(1) OVER (ROWS BETWEEN CURRENT ROW AND 1 PRECEDING);

-- Other dialects and faulty statements.
SELECT TOP 1 * FROM t;
SELECT * EXCEPT (a) FROM t;
INSERT t VALUES (1);
INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE a = 1;
DELETE FROM t LIMIT 1;
CREATE TABLE t (a int AUTO_INCREMENT);
CREATE TABLE t (a int(11));
CREATE TABLE t (a int,);
CREATE TABLE t (user int);
CREATE TABLE t (a int NULL NOT NULL);
CREATE TABLE t (a int DEFAULT 1 DEFAULT 2);
CREATE TABLE t (a int UNIQUE NOT DEFERRABLE INITIALLY DEFERRED);
CREATE OR REPLACE TABLE t (a int);
CREATE SEQUENCE s START 1 START 2;
ALTER TABLE t MODIFY a int;
BEGIN ISOLATION LEVEL READ;
SET a;
SELEC 1;
-- refused
CREATE RULE r AS ON DELETE TO t DO NOTHING;
-- refused
SELECT * FROM pg_class TABLESAMPLE SYSTEM (1);
-- refused
DELETE FROM t WHERE CURRENT OF c;
