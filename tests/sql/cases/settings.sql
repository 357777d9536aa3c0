-- A DateStyle without an order of day and month keeps the order.
SET DateStyle = 'ISO, DMY';
SET DateStyle = ISO;
SELECT date '03/04/2024', set_config('datestyle', 'iso', false);
SET DateStyle = US;
SELECT date '03/04/2024';
SET DateStyle = European;
RESET DateStyle;
SHOW DateStyle;

-- READ ONLY ends with its savepoint, and other settings stay.
BEGIN;
SAVEPOINT reading;
SET LOCAL application_name = 'report';
SET TRANSACTION READ ONLY;
SELECT current_setting('transaction_read_only');
RELEASE reading;
SELECT current_setting('transaction_read_only'), current_setting('application_name');
CREATE TABLE written (n int);
COMMIT;
BEGIN READ ONLY;
SAVEPOINT reading;
RELEASE reading;
DROP TABLE written;
ROLLBACK;
