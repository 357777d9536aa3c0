-- FROM, joins and the scopes of names.
CREATE TABLE a (id int PRIMARY KEY, x int, s varchar(10), n numeric(6,2));
CREATE TABLE b (id bigint PRIMARY KEY, x smallint, t text, d date);
INSERT INTO a VALUES (1, 1, 'one', 1.5), (2, 1, 'two', 2), (3, 2, 'two', NULL), (4, NULL, NULL, -4), (5, 7, 'five', 2);
INSERT INTO b VALUES (1, 1, 'one', '2024-01-01'), (2, 2, 'two', '2024-01-03'), (3, 2, NULL, '2024-01-04'), (9, NULL, 'z', NULL);

SELECT FROM a;
SELECT *;
SELECT * FROM a JOIN b USING (x);
SELECT * FROM a FULL JOIN b USING (x, id);
SELECT * FROM a NATURAL RIGHT JOIN b;
SELECT x, a.x, b.x, c.x FROM a FULL JOIN b USING (x) FULL JOIN a c USING (x);
SELECT x, count(*) FROM a FULL JOIN b USING (x) GROUP BY x;
SELECT j.* FROM (a JOIN b USING (id)) j (p, q);
SELECT a.id FROM (a JOIN b USING (id)) j;
SELECT * FROM a JOIN b USING (s);
SELECT * FROM a JOIN b USING (x, x);
SELECT * FROM a CROSS JOIN b JOIN a c USING (x);
SELECT * FROM a JOIN b c (p, q, x) USING (x);
SELECT id FROM a, b;
SELECT a.id FROM a c;
SELECT a.nope FROM a;
SELECT nope FROM a;
SELECT nope.* FROM a;
SELECT public.a.id, public.a.* FROM a;
SELECT * FROM a, a;
SELECT * FROM nope.a;
SELECT * FROM a_pkey;
SELECT * FROM a c (p, q, r, s, t);
SELECT * FROM a, b JOIN a c ON a.id = c.id;
SELECT * FROM a JOIN b ON a.x;
SELECT * FROM a, (SELECT a.x) c;
SELECT * FROM a, LATERAL (SELECT a.x) c;
SELECT * FROM a LEFT JOIN LATERAL (SELECT a.x, 1 AS k FROM b WHERE b.x = a.x ORDER BY id LIMIT 1) c ON true;
SELECT * FROM a RIGHT JOIN LATERAL (SELECT a.x) c ON true;
SELECT * FROM a LEFT JOIN b ON false;
SELECT * FROM a FULL JOIN b ON false;
SELECT * FROM a LEFT JOIN b ON a.x = b.x WHERE b.id IS NULL;
SELECT * FROM a LEFT JOIN (b JOIN a c ON c.id = b.id) ON a.x = b.x AND a.id > 1;
SELECT a::text, b::text, b IS NULL, b IS NOT NULL, to_json(b), (b).t FROM a LEFT JOIN b ON a.id = b.id;
SELECT count(b.*), json_agg(b ORDER BY a.id) FROM a LEFT JOIN b ON a.id = b.id;
SELECT (c).*, c FROM (SELECT 1 AS p, 'q' AS q) c;
SELECT (r).f2 FROM (SELECT ROW(id, s) AS r FROM a) c;
SELECT (id).x FROM a;
SELECT * FROM (VALUES (1, 'a'), (2.5, NULL)) v;
VALUES (1), (2, 3);
VALUES (1), (true);
VALUES (2, 'b'), (1, 'a') ORDER BY -column1 LIMIT 1;
TABLE a;

-- Functions.
SELECT g, g.g FROM generate_series(1, 3) g;
SELECT * FROM generate_series(1, 3) WITH ORDINALITY;
SELECT * FROM unnest(ARRAY[1, 2], ARRAY['a']) WITH ORDINALITY u (p, q);
SELECT * FROM ROWS FROM (generate_series(1, 2), jsonb_each('{"a": 1}'));
SELECT id, g FROM a LEFT JOIN generate_series(2, x) g ON true;
SELECT e, value, e.* FROM jsonb_array_elements('[1, 2]') e;
SELECT * FROM upper('a'), coalesce(1, 2);
SELECT * FROM jsonb_to_recordset('[{"p": 1, "q": 1.234}, {}]') r (p int, q numeric(4,1));
SELECT * FROM json_to_record('{"p": [1]}') r (p int[]);
SELECT * FROM json_to_record('{}');
SELECT generate_series(1, 3), generate_series(1, 2) * 2;
SELECT generate_series(1, generate_series(1, 3));
SELECT id, generate_series(1, x) FROM a ORDER BY 2 DESC, 1 LIMIT 8;
SELECT jsonb_each('{"a": 1}'), (jsonb_each('{"a": 1, "b": 2}')).*;
SELECT unnest(ARRAY[x, id]), count(*) FROM a GROUP BY 1;
SELECT unnest(array_agg(id)) FROM a;
SELECT (information_schema._pg_expandarray(ARRAY[5, 6])).x;
SELECT 1 WHERE generate_series(1, 2) = 1;
SELECT CASE WHEN true THEN generate_series(1, 2) END;
SELECT sum(generate_series(1, 2));
SELECT * FROM abs(generate_series(1, 2));

-- Views.
CREATE VIEW v (k) AS SELECT a.id, count(b.id), s FROM a LEFT JOIN b USING (x) GROUP BY a.id;
SELECT * FROM v JOIN v w USING (s) WHERE v.k = 2;
WITH a AS (SELECT 1) SELECT * FROM v;

-- Row locks.
SELECT * FROM a ORDER BY n, id LIMIT 2 FOR UPDATE SKIP LOCKED;
SELECT * FROM a LEFT JOIN b USING (id) FOR UPDATE OF a NOWAIT;
SELECT * FROM a LEFT JOIN b USING (id) FOR UPDATE;
SELECT * FROM a LEFT JOIN b USING (id) WHERE b.x = 2 FOR UPDATE;
SELECT * FROM (SELECT x FROM a) c FOR SHARE;
SELECT * FROM a FOR UPDATE OF b;
SELECT count(*) FROM a FOR UPDATE;
SELECT DISTINCT x FROM a FOR UPDATE;
SELECT * FROM v FOR UPDATE;
