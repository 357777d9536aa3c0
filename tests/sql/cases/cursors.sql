-- A cursor can go back unless it has NO SCROLL.
CREATE TABLE numbers (n int PRIMARY KEY);
INSERT INTO numbers SELECT generate_series(1, 6);
BEGIN;
DECLARE c CURSOR FOR SELECT n FROM numbers ORDER BY n;
DECLARE h CURSOR WITH HOLD FOR SELECT n FROM numbers ORDER BY n;
FETCH PRIOR FROM c;
MOVE 3 IN c;
DELETE FROM numbers WHERE n IN (2, 5);
FETCH PRIOR FROM c;
FETCH RELATIVE 0 FROM c;
FETCH 3 FROM c;
FETCH BACKWARD ALL FROM c;
FETCH ABSOLUTE -2 FROM c;
FETCH ALL FROM c;
FETCH PRIOR FROM c;
FETCH FIRST FROM c;
FETCH 2 FROM h;
COMMIT;
FETCH h;
FETCH BACKWARD 2 FROM h;
FETCH LAST FROM h;
CLOSE h;

-- A large one still goes forward.
BEGIN;
DECLARE large CURSOR FOR SELECT n, repeat('x', (n < 600)::int * 10000) FROM generate_series(1, 603) n;
MOVE 600 IN large;
FETCH ALL FROM large;
FETCH large;
COMMIT;
BEGIN;
DECLARE locking CURSOR FOR SELECT n FROM numbers ORDER BY n FOR UPDATE;
FETCH 2 FROM locking;
FETCH PRIOR FROM locking;
ROLLBACK;

-- EXPLAIN of a prepared statement.
PREPARE one (int) AS SELECT $1;
EXPLAIN (COSTS OFF) EXECUTE one (1);
EXPLAIN EXECUTE one (1, 2);
EXPLAIN EXECUTE missing;

-- A locking cursor passes over the rows that its transaction has changed before it reaches them.
CREATE TABLE queue (id int PRIMARY KEY, n int DEFAULT 0);
INSERT INTO queue SELECT generate_series(1, 6);
BEGIN;
DECLARE jobs CURSOR FOR SELECT * FROM queue ORDER BY id OFFSET 1 LIMIT 3 FOR UPDATE;
FETCH 1 FROM jobs;
UPDATE queue SET n = 1 WHERE id = 3;
INSERT INTO queue VALUES (0);
MOVE 1 IN jobs;
FETCH ALL FROM jobs;
FETCH ALL FROM jobs;
COMMIT;
