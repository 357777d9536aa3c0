-- Predicates, conditional expressions and subqueries.
CREATE TABLE a (id int PRIMARY KEY, x int, s varchar(10), n numeric(6,2));
CREATE TABLE b (id bigint PRIMARY KEY, x smallint, t text, d date);
INSERT INTO a VALUES (1, 1, 'one', 1.5), (2, 1, 'two', 2), (3, 2, 'two', NULL), (4, NULL, NULL, -4), (5, 7, 'five', 2);
INSERT INTO b VALUES (1, 1, 'one', '2024-01-01'), (2, 2, 'two', '2024-01-03'), (3, 2, NULL, '2024-01-04'), (9, NULL, 'z', NULL);

SELECT 1, 'a', NULL, 1.0, 3000000000, true, -1, 1::text, int4('3'), date(timestamp '2024-01-01 10:00');
SELECT id, x IN (1, NULL), x NOT IN (1, 2), x IN (id, 2.0, 7), s IN ('one', 'two'), x NOT IN (1) FROM a;
SELECT x IN (1, 'a') FROM a;
SELECT x IN (1, true) FROM a;
SELECT x = ANY ('{1,2}'), x > ALL ('{}'), x <> ALL (NULL), s LIKE ANY (ARRAY['t%']), n = ANY (ARRAY[2]) FROM a;
SELECT 1 = ANY (1);
SELECT 1 + ANY ('{1}');
SELECT x BETWEEN 2 AND 1, x BETWEEN SYMMETRIC 2 AND 1, x NOT BETWEEN id AND 2 FROM a;
SELECT (x, id) > (1, 1), (x, n) <= (2, 2), (x, s) = (1, 'one'), (x, s) <> (1, NULL), (x, id) IN ((1, 2), (NULL, 4)) FROM a;
SELECT (1, 2) = (1, 2, 3);
SELECT x IS DISTINCT FROM 1, (x, s) IS NOT DISTINCT FROM (NULL, NULL), x = 1 IS NOT TRUE, x = 1 IS UNKNOWN FROM a;
SELECT CASE x WHEN 1 THEN 1 WHEN (CASE id WHEN 3 THEN 2 END) THEN 2.5 END, CASE WHEN x > 1 THEN s ELSE 'no' END FROM a;
SELECT CASE WHEN true THEN 1 ELSE true END;
SELECT CASE 1 WHEN true THEN 1 END;
SELECT CASE WHEN 1 THEN 1 END;
SELECT CASE WHEN false THEN 1 / 0 ELSE 1 END, coalesce(1, 1 / 0), false AND 1 / 0 = 1;
SELECT 1 / 0 FROM a WHERE id < 0;
SELECT coalesce(x, n), nullif(x, 1), nullif(s, 'two'), nullif(x, 1.0), greatest(x, n), least(x, id) FROM a;
SELECT nullif(x, id), nullif(d, now()), nullif(1::real, 2::float8) FROM b;
SELECT coalesce(1, 'a');
SELECT NOT 1;
SELECT 1 WHERE 'yes';
SELECT 1 + true;
SELECT nope(1);
SELECT nope.abs(1);
SELECT true::date;
SELECT 1::nope;
SELECT $1;
SELECT s COLLATE "C" FROM a ORDER BY 1;
SELECT 1 COLLATE "C";
SELECT ARRAY[x, n], (ARRAY[1, 2, 3])[x], (ARRAY[1, 2, 3])[x:], (ARRAY[1, 2, 3])[:2], ARRAY[]::int[], ARRAY['1', x]::text[] FROM a;
SELECT ARRAY[];
SELECT id[1] FROM a;
SELECT ('{"a": [1, 2]}'::jsonb)['a'][x] FROM a;
SELECT make_interval(1, days => 2), concat_ws(',', VARIADIC ARRAY[1, 2]), jsonb_extract_path('{"a": 1}', VARIADIC '{a}');

-- Subqueries.
SELECT id, (SELECT t FROM b WHERE b.id = a.id), EXISTS (SELECT FROM b WHERE b.x = a.x), ARRAY(SELECT id FROM b WHERE x = a.x ORDER BY 1) FROM a;
SELECT (SELECT id FROM b);
SELECT (SELECT 1, 2);
SELECT 1 IN (SELECT 1, 2);
SELECT (1, 2) IN (SELECT 1);
SELECT 1 IN (SELECT 'a');
SELECT id, x IN (SELECT x FROM b), x NOT IN (SELECT x FROM b WHERE false), n > ALL (SELECT id FROM b WHERE id < a.id) FROM a;
SELECT id, (x, s) IN (SELECT x, t FROM b), (x, 'one') = (SELECT x, t FROM b WHERE id = 1), (x, id) < ALL (SELECT 2, 3) FROM a;
SELECT id FROM a WHERE (x, s) IN (SELECT x, t FROM b);
SELECT id FROM a WHERE (x, s) NOT IN (SELECT x, t FROM b);
SELECT id FROM a WHERE x IN (SELECT x FROM b) AND EXISTS (SELECT 1 FROM b WHERE t = s LIMIT 1);
SELECT id FROM a WHERE EXISTS (SELECT count(*) FROM b WHERE b.x = a.x);
SELECT id FROM a WHERE EXISTS (SELECT FROM b WHERE b.x = a.x LIMIT 0);
SELECT id FROM a WHERE ARRAY[id] IN (SELECT ARRAY[x] FROM a);
SELECT id, (SELECT (SELECT a.id + b.id) FROM b ORDER BY id LIMIT 1 OFFSET a.id) FROM a;
SELECT (SELECT v::text) FROM (VALUES (1.0), (1.00)) t (v);
SELECT count(DISTINCT (SELECT random())), count(DISTINCT (SELECT random() + x)) FROM a;
SELECT bool_and(r = r) FROM (SELECT random() AS r FROM a) c WHERE r = r;

-- Ordering and limits.
SELECT x AS id, id AS x FROM a ORDER BY id DESC NULLS LAST, x + 0, 2;
SELECT x AS k, id AS k FROM a ORDER BY k;
SELECT id FROM a ORDER BY 2;
SELECT id FROM a ORDER BY 'a';
SELECT '1'::json ORDER BY 1;
SELECT DISTINCT '1'::json;
SELECT DISTINCT x FROM a ORDER BY id;
SELECT DISTINCT ON (x) * FROM a ORDER BY x, id DESC;
SELECT DISTINCT ON (x) * FROM a ORDER BY id;
SELECT DISTINCT (SELECT t FROM b WHERE b.id = a.x) FROM a ORDER BY (SELECT t FROM b WHERE b.id = a.x);
SELECT x FROM a ORDER BY x FETCH FIRST 1 ROW WITH TIES;
SELECT id FROM a ORDER BY id LIMIT NULL OFFSET 1.6;
SELECT g FROM generate_series(1, 500) g ORDER BY g * 37 % 101, g LIMIT 20 OFFSET 3;
SELECT 1 LIMIT -1;
SELECT 1 OFFSET -1;
SELECT 1 FROM a LIMIT x;
SELECT 1 LIMIT true;

-- The types of parameters.
PREPARE p1 AS SELECT $1, $2 + 1, $3::date FROM a WHERE s = $4 AND id = ANY ($5) AND n IN ($6, $7) LIMIT $8;
PREPARE p2 AS INSERT INTO a SELECT $1, $2, $3 ON CONFLICT (id) DO UPDATE SET n = $4;
PREPARE p3 AS SELECT coalesce($1, d), $2 BETWEEN 1 AND 2 FROM b WHERE x = $3 OR $3 IS NULL UNION SELECT $4, $5;
SELECT name, parameter_types FROM pg_prepared_statements;
PREPARE p4 AS SELECT $2;
PREPARE p4 AS SELECT 1 WHERE $1 IS NULL OR $1 = 1;
PREPARE p4 AS INSERT INTO a (id, s) VALUES ($1, $1);

-- A cheap condition guards an expensive one.
SELECT v FROM (VALUES ('1', 1), ('a', 2)) t (v, k) WHERE v::int > 0 AND k = 1;

-- Values that no index entry can have.
CREATE UNIQUE INDEX ON b (t);
SELECT id FROM b WHERE t = repeat('x', 100000) OR t > repeat('x', 100000);
SELECT id FROM a WHERE id IN (1, 5000000000) OR id = 2.5 OR id = ANY ('{}');
SELECT 1.234::numeric(5, 2)::numeric, (id / 3.0)::numeric(5, 1)::numeric, 'abc'::varchar(2)::varchar FROM a ORDER BY id;
-- refused
SELECT cmin FROM a;
