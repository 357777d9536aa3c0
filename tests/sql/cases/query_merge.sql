-- MERGE, SELECT INTO, and the system columns that applications use.
CREATE TABLE target (id int PRIMARY KEY, n int DEFAULT 0);
INSERT INTO target VALUES (1, 1), (2, 2), (3, 3);
SELECT * INTO source FROM (VALUES (1, 10), (2, NULL), (4, 40), (5, NULL)) v (id, n);
MERGE INTO target t USING source s ON t.id = s.id
    WHEN MATCHED AND s.n IS NULL THEN DELETE
    WHEN MATCHED THEN UPDATE SET n = t.n + s.n
    WHEN NOT MATCHED AND s.n IS NULL THEN DO NOTHING
    WHEN NOT MATCHED THEN INSERT VALUES (s.id, s.n);
TABLE target;
MERGE INTO target USING (VALUES (1), (1)) s (id) ON target.id = s.id WHEN MATCHED THEN UPDATE SET n = 0;
MERGE INTO target USING (VALUES (7), (7)) s (id) ON target.id = s.id WHEN NOT MATCHED THEN INSERT (id) VALUES (s.id);
INSERT INTO target VALUES (1), (8) ON CONFLICT (id) DO UPDATE SET n = 5 RETURNING id, xmax = 0;
INSERT INTO source SELECT * FROM source;
DELETE FROM source a USING source b WHERE a.id = b.id AND a.ctid < b.ctid;
DELETE FROM source WHERE ctid IN (SELECT ctid FROM source ORDER BY id LIMIT 1);
TABLE source;
CREATE UNLOGGED TABLE cache (a int PRIMARY KEY, b text);
ALTER TABLE cache SET LOGGED, ALTER a SET STATISTICS 500, REPLICA IDENTITY FULL, CLUSTER ON cache_pkey;
ALTER TABLE cache CLUSTER ON missing;
CREATE STATISTICS both_columns ON a, b FROM cache;
DROP STATISTICS both_columns;
DROP MATERIALIZED VIEW IF EXISTS missing;
