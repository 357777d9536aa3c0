-- Storage parameters are checked and listed, and have no effect.
CREATE TABLE tuned (n int, note text) WITH (vacuum_index_cleanup = off, toast.autovacuum_enabled = false, autovacuum_freeze_max_age = 200000);
ALTER TABLE tuned SET (vacuum_index_cleanup = auto, autovacuum_vacuum_cost_delay = 2.5, toast.autovacuum_freeze_max_age = 300000);
ALTER TABLE tuned RESET (toast.autovacuum_freeze_max_age);
SELECT unnest(reloptions) FROM pg_class WHERE relname = 'tuned';
ALTER TABLE tuned SET (toast.fillfactor = 50);
ALTER TABLE tuned SET (toast.autovacuum_enabled = sometimes);
ALTER TABLE tuned SET (autovacuum_vacuum_cost_limit = 0);
