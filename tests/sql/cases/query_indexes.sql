-- Plans that use the order or the values of an index, and frames that slide.
CREATE TABLE t (id int PRIMARY KEY, a int, b text, n numeric, day date, at timestamp, flag bool, u uuid);
INSERT INTO t SELECT g, nullif(g % 7, 3) - 2, nullif(chr(1 + g % 3) || 'é' || g % 5, E'\x01é0'), (g % 11 / 4.0)::numeric(5, 2), date '2024-10-20' + g % 20, timestamp '2024-10-26 22:00' + g % 40 * interval '10 min', nullif(g % 3, 2) = 1, md5((g % 9)::text)::uuid FROM generate_series(1, 400) g;
INSERT INTO t (id, n, day, at) VALUES (-1, 'NaN', 'infinity', 'infinity'), (-300, '-infinity', '-infinity', '-infinity'), (2147483647, 1e30, '5000-01-01', '9000-01-01');
CREATE INDEX ON t (a DESC, b DESC NULLS LAST, flag, u DESC);
CREATE INDEX ON t (n);
CREATE INDEX ON t (day DESC, at);
CREATE INDEX ON t (at);
SELECT a, b, flag, u FROM t WHERE a = -2 ORDER BY 2, 3, 4;
SELECT a, b FROM t WHERE a IS NULL ORDER BY b NULLS FIRST LIMIT 9;
SELECT day, at FROM t ORDER BY day DESC, at LIMIT 4;
SELECT id FROM t WHERE id < 2 OR id > 399 ORDER BY id;
SELECT count(*), min(a), max(a) FROM t WHERE a IS NOT NULL;
SELECT count(*) FROM t WHERE a = 1 AND b IS NOT NULL;
-- Sorting within ties.
SELECT id FROM t ORDER BY n, id DESC LIMIT 5 OFFSET 35;
SELECT id FROM t ORDER BY a DESC, id LIMIT 70;
SELECT id % 2 FROM t ORDER BY day DESC, id % 2 FETCH FIRST 3 ROWS WITH TIES;
SELECT x.id, y.id FROM t x LEFT JOIN t y ON y.n = x.n AND y.id < 30 ORDER BY x.id, y.id DESC LIMIT 45;
SELECT k, (SELECT array_agg(id) FROM (SELECT id FROM t WHERE a > k ORDER BY a, id LIMIT 3) s) FROM generate_series(0, 4) k;
SELECT DISTINCT ON (n) n, id FROM t ORDER BY n, id DESC LIMIT 4;
-- Groups.
SELECT n, flag, count(*), array_agg(DISTINCT a ORDER BY a) FROM t GROUP BY n, flag ORDER BY n, flag LIMIT 7;
SELECT x.id, count(y.id) FROM t x LEFT JOIN t y ON y.a = x.id GROUP BY x.id HAVING count(y.id) > 0 ORDER BY x.id LIMIT 3;
SELECT day, percentile_disc(0.5) WITHIN GROUP (ORDER BY id) FROM t GROUP BY day ORDER BY day DESC LIMIT 4;
-- Unions.
SELECT id FROM t UNION ALL SELECT a FROM t UNION ALL VALUES (-5) ORDER BY 1 LIMIT 6;
SELECT id, n FROM t UNION ALL SELECT -id, n FROM t ORDER BY 2 DESC, 1 LIMIT 6;
SELECT min(k), max(k) FROM (SELECT id k FROM t WHERE id < 50 UNION ALL SELECT a FROM t) s;
-- Windows.
SELECT id, lead(n, 20) OVER w, lag(id) OVER w, rank() OVER w, sum(id) OVER w FROM t WINDOW w AS (ORDER BY id) ORDER BY id LIMIT 40;
SELECT id, count(*) OVER (ORDER BY a), sum(id) OVER (PARTITION BY flag ORDER BY id ROWS BETWEEN 2 PRECEDING AND 30 FOLLOWING) FROM t ORDER BY id;
SELECT * FROM (SELECT id, row_number() OVER (ORDER BY id) r, count(*) OVER () FROM t) s WHERE r < 5 AND id > 0 ORDER BY id;
SELECT * FROM (SELECT id, row_number() OVER (ORDER BY id) r FROM t) s WHERE r <= -1;
SELECT id, sum(n) OVER w, avg(a) OVER w, count(b) OVER w, min(b) OVER w, max(n) FILTER (WHERE flag) OVER w FROM t WHERE id < 40 WINDOW w AS (ORDER BY id ROWS 2 PRECEDING) ORDER BY id;
SELECT sum(v) OVER (ORDER BY k ROWS 1 PRECEDING) FROM (VALUES (1, 1.000), (2, 2), (3, 3), (4, NULL), (5, NULL), (6, 1.5), (7, NULL), (8, 2)) s (k, v);
SELECT sum(id) OVER (ORDER BY id ROWS BETWEEN 1 FOLLOWING AND UNBOUNDED FOLLOWING) FROM t WHERE id BETWEEN 1 AND 5;
-- Comparisons with other types.
SELECT count(*) FROM t WHERE id = 5.0 OR id = 6.5 OR id BETWEEN 9.5 AND 12.0::float8;
SELECT (SELECT count(*) FROM t WHERE id < k), (SELECT count(*) FROM t WHERE id >= k) FROM unnest('{NaN,infinity,-infinity,1e30,-300,0,2147483647,NULL}'::numeric[]) k;
SELECT (SELECT count(*) FROM t WHERE n <= k), (SELECT count(*) FROM t WHERE n >= k) FROM unnest('{NaN,infinity,-infinity,1e30,0.25,0,1.7976931348623157e308}'::float8[]) k;
SELECT (SELECT count(*) FROM t WHERE day <= k), (SELECT count(*) FROM t WHERE day > k) FROM unnest('{infinity,-infinity,2024-10-22,2024-10-22 01:00,8000-01-01,4000-01-01 BC}'::timestamp[]) k;
SET TimeZone = 'Europe/Berlin';
SELECT (SELECT count(*) FROM t WHERE at < k), (SELECT count(*) FROM t WHERE at >= k), (SELECT count(*) FROM t WHERE at = k), (SELECT count(*) FROM t WHERE day = k) FROM generate_series(timestamptz '2024-10-26 22:00Z', '2024-10-27 03:00Z', '30 min') k;
SELECT count(*) FROM t WHERE at <= timestamptz 'infinity' AND day >= timestamptz '-infinity';
RESET TimeZone;
-- Alternatives.
SELECT count(*) FROM t x, t y WHERE x.id = y.a AND x.flag OR x.id = y.a AND y.n > 1;
SELECT (a = 1 OR a = 1 AND flag)::text, count(*) FROM t GROUP BY 1 ORDER BY 1;
SELECT count(*), count(y.id) FROM t x LEFT JOIN t y ON x.id = 1 AND y.id = 2 OR x.id = 3 AND y.a = 4;
SELECT count(*) FROM t x LEFT JOIN t y ON y.id = x.a WHERE x.id < 9 AND y.id IS NULL OR x.id > 390 AND y.flag;
SELECT count(*) FROM t x JOIN t y ON y.id = x.a WHERE NOT EXISTS (SELECT FROM t WHERE a = x.id AND id > y.id) AND y.n < (SELECT avg(n) FROM t WHERE a = y.a);
