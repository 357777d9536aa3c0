-- Triggers, and views that can be changed.
CREATE TABLE doc (id int PRIMARY KEY, title text, version int DEFAULT 0, size int GENERATED ALWAYS AS (length(title)) STORED);
CREATE TABLE log (n serial, line text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO log (line) VALUES (concat_ws(' ', TG_NAME, TG_WHEN, TG_LEVEL, TG_OP, TG_TABLE_NAME, TG_ARGV[0], pg_trigger_depth(), OLD, NEW));
    RETURN coalesce(NEW, OLD);
END $$;
CREATE FUNCTION bump() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NEW.title = 'skip' THEN RETURN NULL; END IF;
    NEW.version := NEW.version + 1;
    NEW.title = upper(NEW.title);
    RETURN NEW;
END $$;
CREATE VIEW lines AS SELECT line FROM log ORDER BY n;
CREATE TRIGGER a BEFORE INSERT OR UPDATE ON doc FOR EACH ROW EXECUTE FUNCTION bump();
CREATE TRIGGER b AFTER INSERT OR DELETE OR UPDATE OF title ON doc FOR EACH ROW EXECUTE PROCEDURE note('x', 2);
CREATE TRIGGER c BEFORE UPDATE OR TRUNCATE ON doc EXECUTE FUNCTION note();
CREATE TRIGGER d AFTER UPDATE ON doc FOR EACH ROW WHEN (OLD.id <> NEW.id AND OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION note();
CREATE TRIGGER e AFTER INSERT OR TRUNCATE ON doc FOR EACH STATEMENT EXECUTE FUNCTION note();
INSERT INTO doc VALUES (1, 'one'), (2, 'skip'), (3, 'three') RETURNING *;
UPDATE doc SET id = 4 WHERE id = 3 RETURNING *;
UPDATE doc SET title = 'none' WHERE false;
INSERT INTO doc VALUES (1, 'again') ON CONFLICT (id) DO UPDATE SET title = excluded.title RETURNING *;
COPY doc (id, title) FROM STDIN;
5	five
6	skip
\.
DELETE FROM doc WHERE id = 4;
TRUNCATE doc;
SELECT array_agg(line) FROM lines;
DELETE FROM log;
SELECT pg_get_triggerdef(oid), pg_get_triggerdef(oid, true), tgtype, tgenabled, tgnargs, tgargs, tgattr FROM pg_trigger WHERE tgrelid = 'doc'::regclass;
SELECT trigger_name, event_manipulation, action_order, action_condition, action_statement, action_timing FROM information_schema.triggers;
ALTER TABLE doc RENAME id TO key;
ALTER TABLE doc DROP key;
ALTER TABLE doc ALTER key TYPE bigint;
DROP FUNCTION bump;
ALTER TRIGGER a ON doc RENAME TO z;
ALTER TABLE doc DISABLE TRIGGER USER;
ALTER TABLE doc ENABLE TRIGGER d, ENABLE REPLICA TRIGGER z;
INSERT INTO doc VALUES (1, 'quiet') RETURNING *;
UPDATE doc SET key = 2;
SET session_replication_role = replica;
UPDATE doc SET key = 3 RETURNING *;
RESET session_replication_role;
TABLE lines;
DROP TRIGGER d ON doc;
DROP TRIGGER d ON doc;
DROP TRIGGER IF EXISTS d ON missing;
CREATE TRIGGER b AFTER INSERT ON doc EXECUTE FUNCTION note();
CREATE TRIGGER x INSTEAD OF INSERT ON doc FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER x AFTER INSERT ON doc FOR EACH ROW WHEN (OLD.key = 1) EXECUTE FUNCTION note();
CREATE TRIGGER x AFTER INSERT ON doc EXECUTE FUNCTION missing();
SELECT note();
-- Cascades fire triggers, and transition tables have their rows.
CREATE TABLE parent (id int PRIMARY KEY, children int DEFAULT 0);
CREATE TABLE child (id int, parent int REFERENCES parent ON DELETE CASCADE);
CREATE FUNCTION gone() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log (line) SELECT 'gone ' || count(*) FROM removed; RETURN NULL; END $$;
CREATE FUNCTION counted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE parent SET children = children + 1 WHERE id = NEW.parent; RETURN NULL; END $$;
CREATE TRIGGER gone AFTER DELETE ON child REFERENCING OLD TABLE AS removed EXECUTE FUNCTION gone();
CREATE TRIGGER counted AFTER INSERT ON child FOR EACH ROW EXECUTE FUNCTION counted();
INSERT INTO parent VALUES (1), (2);
INSERT INTO child VALUES (1, 1), (2, 1), (3, 2);
TABLE parent;
DELETE FROM log;
DELETE FROM parent WHERE id = 1;
TABLE lines;
ALTER TABLE child DISABLE TRIGGER ALL;
INSERT INTO child VALUES (9, 9);
ALTER TABLE child ENABLE TRIGGER ALL;
INSERT INTO child VALUES (9, 9);
-- A constraint trigger waits for the commit.
CREATE TABLE entry (amount int);
CREATE FUNCTION balanced() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF (SELECT sum(amount) FROM entry) <> 0 THEN RAISE check_violation; END IF; RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER balanced AFTER INSERT ON entry INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balanced();
INSERT INTO entry VALUES (1);
BEGIN;
INSERT INTO entry VALUES (1);
INSERT INTO entry VALUES (-1);
COMMIT;
BEGIN;
INSERT INTO entry VALUES (1);
SET CONSTRAINTS balanced IMMEDIATE;
ROLLBACK;
-- Views.
CREATE TABLE stock (id serial PRIMARY KEY, n int, secret text DEFAULT 's');
CREATE VIEW available (amount, id, twice) AS SELECT n, id, 2 * n FROM stock WHERE n > 0 WITH CHECK OPTION;
INSERT INTO available (amount) VALUES (3), (4) RETURNING *;
INSERT INTO available (amount) VALUES (0);
UPDATE available SET amount = amount - 3;
UPDATE available SET twice = 1;
UPDATE available a SET amount = twice WHERE a.id = 1 RETURNING *;
DELETE FROM available WHERE amount = 4;
TABLE stock;
CREATE VIEW totals AS SELECT sum(n)::int AS n FROM stock;
INSERT INTO totals VALUES (1);
CREATE TRIGGER instead INSTEAD OF INSERT OR UPDATE OR DELETE ON totals FOR EACH ROW EXECUTE FUNCTION note();
DELETE FROM log;
INSERT INTO totals VALUES (1) RETURNING *;
UPDATE totals SET n = n + 1 RETURNING *;
DELETE FROM totals;
TABLE lines;
SELECT table_name, check_option, is_updatable, is_trigger_updatable FROM information_schema.views WHERE table_schema = 'public';
