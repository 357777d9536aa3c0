-- Aggregates and window functions.
CREATE TABLE a (id int PRIMARY KEY, x int, s varchar(10), n numeric(6,2));
CREATE TABLE b (id bigint PRIMARY KEY, x smallint, t text, d date);
INSERT INTO a VALUES (1, 1, 'one', 1.5), (2, 1, 'two', 2), (3, 2, 'two', NULL), (4, NULL, NULL, -4), (5, 7, 'five', 2);
INSERT INTO b VALUES (1, 1, 'one', '2024-01-01'), (2, 2, 'two', '2024-01-03'), (3, 2, NULL, '2024-01-04'), (9, NULL, 'z', NULL);

SELECT count(*), count(DISTINCT x), sum(n) FILTER (WHERE id > 1), string_agg(DISTINCT s, ',' ORDER BY s DESC), array_agg(DISTINCT x) FROM a;
SELECT min(id), max(id) FROM a WHERE x = 1;
SELECT count(*), max(id), array_agg(id ORDER BY id) FROM a WHERE false;
SELECT x + 1 AS k, array_agg(id ORDER BY id DESC) FROM a GROUP BY k HAVING count(*) > 0 AND x + 1 > 2;
SELECT a.*, count(b.id) FROM a LEFT JOIN b USING (x) GROUP BY a.id;
SELECT to_json(b), count(*) FROM a LEFT JOIN b USING (x) GROUP BY b.id;
SELECT x, s FROM a GROUP BY (x, s);
SELECT 1 FROM a HAVING true;
SELECT s FROM a GROUP BY x;
SELECT x FROM a GROUP BY x + 1;
SELECT count(*) FROM a ORDER BY x;
SELECT (SELECT a.s) FROM a GROUP BY x;
SELECT (SELECT max(a.id) + count(*) FROM b WHERE b.x = a.x) FROM a GROUP BY x;
SELECT (SELECT t FROM b WHERE b.id = a.x), count(*) FROM a GROUP BY (SELECT t FROM b WHERE b.id = a.x);
SELECT 1 FROM a WHERE count(*) > 1;
SELECT count(*) FROM a GROUP BY 1;
SELECT sum(count(*)) FROM a;
SELECT count() FROM a;
SELECT abs(DISTINCT x) FROM a;
SELECT array_agg(DISTINCT x ORDER BY id) FROM a;
SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY id), percentile_disc(0.3) WITHIN GROUP (ORDER BY s DESC), mode() WITHIN GROUP (ORDER BY x) FROM a;
SELECT percentile_cont(x) WITHIN GROUP (ORDER BY id) FROM a;
SELECT x, s, grouping(x, s), count(*), array_agg(id ORDER BY id) FROM a GROUP BY ROLLUP (x, s);
SELECT x, s, count(DISTINCT n) FROM a GROUP BY CUBE (x, s) HAVING x IS NULL;
SELECT x, count(*) FROM a WHERE false GROUP BY GROUPING SETS ((), x, ());
SELECT s FROM a GROUP BY ROLLUP (id);
SELECT grouping(s) FROM a GROUP BY x;

-- Windows.
SELECT id, rank() OVER w, dense_rank() OVER w, percent_rank() OVER w, cume_dist() OVER w, sum(id) OVER w FROM a WINDOW w AS (ORDER BY x);
SELECT id, ntile(3) OVER w, ntile(9) OVER w, lag(s) OVER w, lead(x, 2, 0.5) OVER w, nth_value(s, 2) OVER w FROM a WINDOW w AS (ORDER BY id);
SELECT id, row_number() OVER (w ORDER BY id DESC), count(*) FILTER (WHERE id > 1) OVER w FROM a WINDOW w AS (PARTITION BY x);
SELECT x, sum(count(*)) OVER (ORDER BY max(id)) FROM a GROUP BY x;
SELECT id, array_agg(id) OVER (ORDER BY id ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING EXCLUDE CURRENT ROW) FROM a;
SELECT id, sum(id) OVER (ORDER BY x GROUPS BETWEEN 1 PRECEDING AND CURRENT ROW EXCLUDE TIES) FROM a;
SELECT id, sum(id) OVER (ORDER BY n DESC RANGE BETWEEN 0.5 PRECEDING AND 1 FOLLOWING) FROM a;
SELECT id, count(*) OVER (ORDER BY d RANGE '2 days' PRECEDING) FROM b;
SELECT id, count(*) OVER (ORDER BY x RANGE BETWEEN CURRENT ROW AND 9223372036854775807 FOLLOWING) FROM b;
SELECT * FROM (SELECT id, x, row_number() OVER (PARTITION BY x ORDER BY id) FROM a) c WHERE x = 1 AND id = 2;
SELECT rank() FROM a;
SELECT abs(x) OVER () FROM a;
SELECT rank() OVER nope FROM a;
SELECT 1 FROM a WHERE rank() OVER () = 1;
SELECT sum(rank() OVER ()) FROM a;
SELECT sum(rank() OVER ()) OVER () FROM a;
SELECT count(DISTINCT x) OVER () FROM a;
SELECT count(*) OVER (RANGE 1 PRECEDING) FROM a;
SELECT count(*) OVER (ORDER BY s RANGE 1 PRECEDING) FROM a;
SELECT count(*) OVER (ROWS -1 PRECEDING) FROM a;
SELECT count(*) OVER (ROWS x PRECEDING) FROM a;
SELECT ntile(0) OVER () FROM a;
SELECT rank() OVER (w ORDER BY x) FROM a WINDOW w AS (ORDER BY id);

-- Equal columns are separate keys of a grouping set.
SELECT concat(a, '/', b) FROM (SELECT g AS a, g AS b FROM generate_series(1, 2) g GROUP BY a, ROLLUP (b)) s ORDER BY 1;
SELECT concat(a, '/', b) FROM (SELECT g + 1 AS a, g + 1 AS b FROM generate_series(1, 2) g GROUP BY CUBE (1, 2)) s ORDER BY 1;
SELECT g AS a, g AS b FROM generate_series(1, 2) g GROUP BY ROLLUP (g) ORDER BY 1, 2;
SELECT g AS a, g AS b FROM generate_series(1, 2) g GROUP BY a, b ORDER BY 1, 2;
