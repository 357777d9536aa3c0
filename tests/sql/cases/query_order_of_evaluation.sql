-- Set-returning functions run after ORDER BY and DISTINCT ON, unless they are keys.
CREATE TABLE revisions (article int, version int, tags text[], PRIMARY KEY (article, version));
INSERT INTO revisions VALUES (1, 1, '{old}'), (1, 2, '{bread,rye}'), (2, 1, '{cake,plum,easy}'), (3, 1, '{gone}'), (3, 2, '{}');
SELECT DISTINCT ON (article) article, unnest(tags) FROM revisions ORDER BY article, version DESC;
SELECT DISTINCT ON (article) article, unnest(tags) FROM revisions ORDER BY article, version DESC LIMIT 2 OFFSET 1;
SELECT DISTINCT ON (article) article, generate_series(1, 2) FROM revisions ORDER BY article;
SELECT DISTINCT ON (article) article, generate_series(1, 2) FROM revisions;
SELECT DISTINCT ON (article) article, unnest(tags) AS tag FROM revisions ORDER BY article, tag;
SELECT DISTINCT article, generate_series(1, 2) FROM revisions ORDER BY 1, 2;
SELECT article, unnest(tags) FROM revisions ORDER BY article DESC, version DESC LIMIT 3;
SELECT article, unnest(tags) FROM revisions ORDER BY article DESC, version DESC FETCH FIRST 2 ROWS WITH TIES;
SELECT * FROM (SELECT DISTINCT ON (article) article, unnest(tags) AS tag FROM revisions ORDER BY article, version DESC) s WHERE tag IN ('old', 'rye');

-- A condition on outer values is tested before the subquery runs, so it can guard a cast.
CREATE TABLE people (id int PRIMARY KEY, name text, age int);
CREATE TABLE events (id int PRIMARY KEY, kind text, ref text);
INSERT INTO people VALUES (1, 'ann', 1), (2, 'bo', 2);
INSERT INTO events VALUES (1, 'person', '1'), (2, 'device', 'ab-12'), (3, 'person', '2'), (4, 'person', '9'), (5, NULL, 'x');
SELECT e.id, (SELECT name FROM people p WHERE e.kind = 'person' AND p.id = e.ref::int) FROM events e ORDER BY 1;
SELECT e.id, (SELECT name FROM people p WHERE p.age = e.ref::int AND lower(trim(e.kind)) = 'person') FROM events e ORDER BY 1;
SELECT e.id, (SELECT count(*) FROM people p JOIN people q USING (age) WHERE e.ref ~ '^\d+$' AND q.id = e.ref::int) FROM events e ORDER BY 1;
SELECT id FROM events e WHERE EXISTS (SELECT 1 FROM people p WHERE e.kind = 'person' AND p.id = e.ref::int);
SELECT id FROM events e WHERE EXISTS (SELECT 1 FROM people p WHERE e.kind = 'person');
SELECT id FROM events e WHERE id IN (SELECT age FROM people p WHERE e.kind <> 'person');
SELECT e.id, s.name FROM events e LEFT JOIN LATERAL (SELECT name FROM people p WHERE e.kind = 'person' AND p.id = e.ref::int LIMIT 1) s ON true;
PREPARE guarded (text, text) AS SELECT name FROM people WHERE $1 = 'person' AND id = $2::int;
EXECUTE guarded ('device', 'ab-12');
EXECUTE guarded ('person', '2');

-- A condition on the result of EXCEPT does not see the rows that were removed.
CREATE TABLE prices (id int, amount numeric);
INSERT INTO prices VALUES (1, 2.0), (2, 2.00), (1, 3);
SELECT * FROM (SELECT amount FROM prices WHERE id = 1 EXCEPT SELECT amount FROM prices WHERE id = 2) s WHERE amount::text = '2.0';
SELECT * FROM (SELECT amount FROM prices WHERE id = 1 EXCEPT ALL SELECT amount FROM prices WHERE id = 2) s WHERE amount IN (2, 3);
SELECT * FROM (SELECT ref FROM events EXCEPT SELECT ref FROM events WHERE kind IS DISTINCT FROM 'person') s WHERE ref::int > 1;

-- NULLIF returns its first value unconverted.
SET TimeZone = 'Europe/Berlin';
SELECT nullif(timestamp '2024-03-31 02:30', now()), nullif(date '2024-03-31', now()), nullif(NULL::date, now());
SELECT nullif(timestamp '2024-03-31 02:30', timestamptz '2024-03-31 03:30'), nullif(date '2024-03-31', '2024-03-31');

-- A star in a row of new values.
UPDATE people SET (name, age) = ROW(v.*) FROM (VALUES ('anne', 30)) v (a, b) WHERE id = 1 RETURNING people.*;
UPDATE people SET (id, name, age) = (v.*, DEFAULT) FROM (VALUES (7, 'bob')) v (a, b) WHERE id = 2 RETURNING people.*;
INSERT INTO people VALUES (1, 'anna', 31) ON CONFLICT (id) DO UPDATE SET (id, name, age) = ROW(excluded.*) RETURNING *;
INSERT INTO prices VALUES ((ROW(5, 1.5)).*), (6, 2.5) RETURNING *;

-- Side effects happen for the rows that OFFSET skips, and before the defaults of an INSERT.
CREATE TABLE tickets (id serial, earlier bigint);
SELECT id, nextval('tickets_id_seq') FROM events ORDER BY id LIMIT 1 OFFSET 2;
INSERT INTO tickets (earlier) SELECT currval('tickets_id_seq') FROM generate_series(1, 2) RETURNING *;

-- The condition of COPY would see NULL in a generated column.
CREATE TABLE doubled (n int, twice int GENERATED ALWAYS AS (2 * n) STORED);
COPY doubled FROM STDIN WHERE twice > 0;
1
\.
COPY doubled FROM STDIN WHERE n > 1;
1
2
\.
TABLE doubled;

-- Every number is within an infinite distance of infinity.
CREATE TABLE readings (x float8, y numeric);
INSERT INTO readings SELECT x::float8, x::numeric FROM unnest('{-Infinity,0,1,Infinity,NaN,NULL}'::text[]) x;
SELECT x, array_agg(x) OVER (ORDER BY x RANGE BETWEEN 'Infinity' PRECEDING AND 'Infinity' FOLLOWING) FROM readings;
SELECT x, array_agg(x) OVER (ORDER BY x DESC RANGE BETWEEN 'Infinity' PRECEDING AND 'Infinity' PRECEDING) FROM readings;
SELECT y, array_agg(y) OVER (ORDER BY y NULLS FIRST RANGE BETWEEN 'Infinity' FOLLOWING AND 'Infinity' FOLLOWING) FROM readings;
SELECT y, array_agg(y) OVER (ORDER BY y DESC NULLS LAST RANGE BETWEEN 'Infinity' PRECEDING AND 'Infinity' FOLLOWING) FROM readings;
