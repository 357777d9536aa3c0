-- PL/pgSQL: variables, control flow, SQL, cursors and errors.
CREATE TABLE account (id int PRIMARY KEY, owner varchar(5), balance int CHECK (balance >= 0));
INSERT INTO account VALUES (1, 'ann', 10), (2, 'bob', 20), (3, 'cy', 30);
CREATE FUNCTION flow(n int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    result text := '';
    i int := 0;
    step CONSTANT int NOT NULL DEFAULT 2;
    word text;
BEGIN
    <<outer>> LOOP
        i := i + 1;
        CONTINUE WHEN i = 2;
        FOR j IN REVERSE 5..1 BY step LOOP
            EXIT outer WHEN i > n;
            result := result || j;
        END LOOP;
    END LOOP;
    WHILE i > 0 LOOP i = i - 2; END LOOP;
    FOREACH word IN ARRAY ARRAY['a', 'b'] LOOP result := result || word; END LOOP;
    CASE i WHEN 0, 7 THEN result := result || 'even'; ELSE result := result || 'odd'; END CASE;
    DECLARE i text := 'inner'; BEGIN result := result || i || flow.n; END;
    IF n < 0 THEN RETURN NULL; ELSIF n = 0 THEN RETURN 'zero'; END IF;
    RETURN result;
END $$;
SELECT flow(-1), flow(0), flow(2), flow(3);
CREATE FUNCTION lookup(wanted int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    whole account%ROWTYPE;
    name account.owner%TYPE;
    r record;
    n bigint;
BEGIN
    SELECT * INTO whole FROM account WHERE id = wanted;
    IF NOT FOUND THEN RETURN 'none ' || (whole IS NULL); END IF;
    SELECT owner, balance AS b INTO STRICT r FROM account WHERE id >= wanted;
    whole.balance := whole.balance + r.b;
    name := whole.owner;
    UPDATE account SET balance = balance WHERE id <= wanted;
    GET DIAGNOSTICS n = ROW_COUNT;
    RETURN format('%s %s %s %s', whole, name, r, n);
END $$;
SELECT lookup(3), lookup(9);
SELECT lookup(1);
CREATE FUNCTION transfer(a int, b int, amount int, OUT state text, OUT message text) LANGUAGE plpgsql AS $$
BEGIN
    UPDATE account SET balance = balance + amount WHERE id = b;
    UPDATE account SET balance = balance - amount WHERE id = a RETURNING owner INTO message;
    IF amount = 0 THEN RAISE EXCEPTION 'nothing for %, 100%%', b USING ERRCODE = 'AB123', HINT = 'more'; END IF;
    PERFORM 1 / (amount - 1);
    state := 'done';
EXCEPTION
    WHEN check_violation THEN GET STACKED DIAGNOSTICS message = CONSTRAINT_NAME; state := SQLSTATE;
    WHEN SQLSTATE 'AB123' OR unique_violation THEN state := SQLSTATE; message := SQLERRM;
    WHEN OTHERS THEN RAISE;
END $$;
SELECT * FROM transfer(1, 2, 5);
SELECT * FROM transfer(1, 2, 50);
SELECT * FROM transfer(1, 2, 0);
SELECT * FROM transfer(1, 2, 1);
TABLE account;
CREATE FUNCTION rich(least_ int) RETURNS TABLE (who text, has int) LANGUAGE plpgsql AS $$
DECLARE r record;
BEGIN
    FOR r IN SELECT * FROM account WHERE balance >= least_ ORDER BY id LOOP
        who := r.owner; has := r.balance; RETURN NEXT;
    END LOOP;
    RETURN QUERY SELECT 'all'::text, sum(balance)::int FROM account;
    RETURN QUERY EXECUTE format('SELECT %L::text, $1', 'it''s') USING least_;
    FOR who, has IN EXECUTE 'VALUES (''v'', 1)' LOOP RETURN NEXT; END LOOP;
END $$;
SELECT * FROM rich(20);
CREATE FUNCTION walk() RETURNS int[] LANGUAGE plpgsql AS $$
DECLARE
    c CURSOR (low int) FOR SELECT id FROM account WHERE id >= low ORDER BY id;
    d refcursor;
    ids int[] := '{}';
    n int;
BEGIN
    OPEN c(2);
    LOOP FETCH c INTO n; EXIT WHEN NOT FOUND; ids := ids || n; END LOOP;
    CLOSE c;
    FOR r IN c(3) LOOP ids[5] := r.id; END LOOP;
    OPEN d FOR EXECUTE 'SELECT 7';
    FETCH d INTO n;
    RETURN ids || n;
END $$;
SELECT walk();
CREATE FUNCTION opened(c refcursor) RETURNS refcursor LANGUAGE plpgsql AS $$ BEGIN OPEN c FOR SELECT id FROM account ORDER BY id; RETURN c; END $$;
BEGIN;
SELECT opened('mine');
FETCH 2 FROM mine;
COMMIT;
CREATE FUNCTION same(x anyelement) RETURNS anyarray LANGUAGE plpgsql AS $$ DECLARE y x%TYPE := x; BEGIN RETURN ARRAY[x, y]; END $$;
SELECT same(1), same('a'::text);
CREATE PROCEDURE doubled(INOUT n int) LANGUAGE plpgsql AS $$ BEGIN n := 2 * n; END $$;
CALL doubled(4);
DO $$ DECLARE n int := 3; BEGIN CALL doubled(n); ASSERT n = 6; ASSERT n = 7, 'no'; END $$;
-- Migrations run DDL in blocks.
DO $$
DECLARE t text;
BEGIN
    IF NOT EXISTS (SELECT FROM pg_type WHERE typname = 'mood') THEN CREATE TYPE mood AS ENUM ('ok'); END IF;
    BEGIN CREATE TYPE mood AS ENUM ('ok'); EXCEPTION WHEN duplicate_object THEN NULL; END;
    FOR t IN SELECT 'log_' || i FROM generate_series(1, 2) i LOOP
        EXECUTE format('CREATE TABLE %I (m mood)', t);
        EXECUTE 'INSERT INTO ' || quote_ident(t) || ' VALUES ($1)' USING 'ok'::mood;
    END LOOP;
    CREATE TABLE made AS SELECT t AS last;
    ALTER TABLE made ADD n int DEFAULT 1;
    UPDATE made SET n = n + 1;
    BEGIN DROP TABLE log_1; RAISE 'undo'; EXCEPTION WHEN raise_exception THEN NULL; END;
END $$;
SELECT * FROM log_1, log_2, made;
CREATE FUNCTION dropping() RETURNS int LANGUAGE plpgsql AS $$ BEGIN DROP TABLE made; RETURN 1; END $$;
SELECT dropping() FROM made;
-- Mistakes.
DO $$ DECLARE id int := 1; BEGIN PERFORM * FROM account WHERE id = 1; END $$;
DO $$ BEGIN SELECT 1; END $$;
DO $$ DECLARE n int NOT NULL := 1; BEGIN n := NULL; END $$;
DO $$ DECLARE n varchar(2); BEGIN n := 'abc'; END $$;
DO $$ DECLARE n int; BEGIN n := '12'::text; n := 'x'::text; END $$;
DO $$ DECLARE r record; BEGIN RAISE NOTICE '%', r.a; END $$;
DO $$ BEGIN CASE 1 WHEN 2 THEN NULL; END CASE; END $$;
DO $$ BEGIN RAISE unique_violation USING CONSTRAINT = 'mine'; END $$;
CREATE FUNCTION no_return() RETURNS int LANGUAGE plpgsql AS $$ BEGIN END $$;
SELECT no_return();
CREATE FUNCTION stable_write() RETURNS void LANGUAGE plpgsql STABLE AS $$ BEGIN DELETE FROM account; END $$;
SELECT stable_write();
CREATE FUNCTION endless() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN endless(); END $$;
SELECT endless();
SET statement_timeout = 50;
DO $$ BEGIN LOOP BEGIN LOOP END LOOP; EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; END $$;
RESET statement_timeout;
BEGIN READ ONLY;
SELECT transfer(1, 2, 2);
ROLLBACK;
-- refused
DO $$ BEGIN COMMIT; END $$;

-- Appending to an array variable.
CREATE FUNCTION appended() RETURNS text LANGUAGE plpgsql AS $$
DECLARE a int[] := '[0:0]={1}'; copy int[]; short varchar(2)[] := '{a}'; nothing int[];
BEGIN
  FOR n IN 1..3 LOOP
    copy := a;
    a := array_append(a, n);
    a := a || cardinality(a);
    a := a || ARRAY[NULL, 7];
    a := array_cat(a, nothing);
  END LOOP;
  FOR n IN 1..2 LOOP
    BEGIN short := short || ARRAY['b', repeat('c', n + 1)]::varchar[]; EXCEPTION WHEN string_data_right_truncation THEN NULL; END;
  END LOOP;
  FOR n IN 1..2 LOOP
    nothing := '{1}';
    nothing := nothing || '{{2}}'::int[];
  END LOOP;
  RETURN concat(a, copy, short, nothing);
END $$;
SELECT appended();

-- NO SCROLL and the extra checks.
DO $$ DECLARE c NO SCROLL CURSOR FOR SELECT generate_series(1, 3); n int; BEGIN OPEN c; FETCH c INTO n; FETCH RELATIVE 2 FROM c INTO n; FETCH c INTO n; FETCH c INTO n; END $$;
DO $$ DECLARE c NO SCROLL CURSOR FOR SELECT generate_series(1, 3); n int; BEGIN OPEN c; FETCH c INTO n; FETCH PRIOR FROM c INTO n; END $$;
DO $$ DECLARE c refcursor; n int; BEGIN OPEN c NO SCROLL FOR SELECT generate_series(1, 3); MOVE 2 FROM c; FETCH FIRST FROM c INTO n; END $$;
SET plpgsql.extra_errors = 'all';
DO $$ DECLARE n int; BEGIN SELECT generate_series(1, 2) INTO n; END $$;
DO $$ DECLARE n int; BEGIN SELECT 1, 2 INTO n; END $$;
DO $$ DECLARE n int; BEGIN SELECT 1 WHERE false INTO n; SELECT 1 INTO n; END $$;
RESET plpgsql.extra_errors;

-- A plain SET outlasts the function that has the same setting, and a function in SQL returns no void value.
CREATE FUNCTION sets() RETURNS void LANGUAGE plpgsql SET work_mem = '5MB' SET lock_timeout = '5s' AS $$
BEGIN SET work_mem = '6MB'; SET LOCAL lock_timeout = '6s'; END $$;
SELECT sets() IS NULL, current_setting('work_mem'), current_setting('lock_timeout');
CREATE FUNCTION idle() RETURNS void LANGUAGE sql AS 'SELECT 1';
SELECT idle() IS NULL;
SET jit_optimize_above_cost = -1;
