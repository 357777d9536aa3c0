-- hashtext has PostgreSQL's results.
SELECT n, hashtext(t), hashtextextended(t, 0), hashtextextended(t, -n) FROM generate_series(0, 30) n, left('Grüße aus Köln, 你好, and a longer tail', n) t ORDER BY n;
CREATE TABLE events (tenant text) PARTITION BY LIST ((abs(hashtext(tenant)) % 2));
CREATE TABLE even PARTITION OF events FOR VALUES IN (0);
CREATE TABLE odd PARTITION OF events FOR VALUES IN (1);
INSERT INTO events SELECT 't' || n FROM generate_series(1, 9) n;
SELECT * FROM even;
SELECT * FROM events WHERE abs(hashtext(tenant)) % 2 = 1;

-- xmin serves equality, and ctid also the order of rows.
CREATE TABLE t (id int PRIMARY KEY, n int);
INSERT INTO t SELECT id, id % 2 FROM generate_series(1, 4) id;
SELECT count(*) FROM t a JOIN t b ON a.id = b.id AND a.xmin = b.xmin AND a.xmin::text::bigint = b.xmin::text::bigint;
SELECT count(DISTINCT id::text || xmin) FROM t;
SELECT count(*) FROM t a JOIN t b ON a.ctid < b.ctid;
SELECT count(*) FROM t WHERE ctid > (SELECT min(ctid) FROM t);
SELECT count(*) FROM t JOIN (SELECT n, max(ctid) AS last FROM t GROUP BY n) m ON t.n = m.n AND t.ctid < m.last;
WITH kept AS (SELECT min(ctid) AS first FROM t) SELECT count(*) FROM t, kept WHERE ctid > first;
WITH kept AS MATERIALIZED (SELECT min(ctid) AS first FROM t) SELECT count(*) FROM t, kept WHERE ctid > first;
SELECT count(*) FROM t WHERE ctid BETWEEN '(0,0)'::tid AND '(4294967295,0)'::tid;
-- refused
SELECT * FROM t WHERE xmin::text::bigint > 5;
-- refused
SELECT max(xmin::text::bigint) FROM t;
-- refused
SELECT * FROM t ORDER BY xmin::text::bigint;
-- refused
SELECT * FROM (SELECT xmin::text AS version FROM t) v WHERE version::bigint BETWEEN 1 AND 9;
-- refused
WITH v AS MATERIALIZED (SELECT xmin AS version FROM t) SELECT * FROM v WHERE version::text::bigint >= 1;
-- refused
SELECT * FROM t WHERE xmin::text = (txid_current() % 4294967296)::text;
-- refused
SELECT * FROM t WHERE ctid >= '(1,0)' AND ctid < '(2,0)';
-- refused
DO $$ BEGIN FOR page IN 0..1 LOOP UPDATE t SET n = 0 WHERE ctid < format('(%s,0)', page + 1)::tid; END LOOP; END $$;
-- refused
SELECT (ctid::text::point)[0] FROM t;
