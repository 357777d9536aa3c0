-- Input, output and casts of dates, times and intervals.

SELECT date '2024-02-29', date '2024-1-2', date 'January 8, 1999', date '1/8/99', date '08-Jan-1999';
SELECT date '1999-Jan-08', date '19990108', date '990108', date '1999.008', date 'J2451187', date '0044-03-15 BC';
SELECT date '12345-01-01', date 'epoch', date '-infinity', date '2024-01-02 03:04+05', date '2024/01/02';
SELECT date '2024-01-02 +01';
SELECT date '2023-02-29';
SELECT date '13/1/1999';
SELECT date '0000-01-01';
SELECT date '5874898-01-01';
SELECT date '2024-01';
SELECT date '';
SELECT date 'x';
SELECT date 'not-a-date';

SELECT time '04:05', time '4:05:06.789', time '040506', time '12:00 am', time '4:05 PM', time '24:00', time '23:59:60';
SELECT time '04:05-08:30', time '04:05 PST', time 'allballs', time '2024-07-01 04:05 Europe/Paris';
SELECT time '00:00:00.9999999', timetz '04:05', timetz '4:05:06.789', timetz '040506', timetz '12:00 am';
SELECT timetz '4:05 PM', timetz '24:00', timetz '23:59:60', timetz '04:05-08:30', timetz '04:05 PST';
SELECT timetz 'allballs', timetz '2024-07-01 04:05 Europe/Paris', timetz '00:00:00.9999999';
SELECT time '13:00 pm';
SELECT time '24:00:01';
SELECT time '01:60';
SELECT time '04:05+16';
SELECT time '4';
SELECT timetz '13:00 pm';
SELECT timetz '24:00:01';
SELECT timetz '01:60';
SELECT timetz '04:05+16';
SELECT timetz '4';

SELECT timestamp '2024-01-02T03:04:05.678Z', timestamp '2024-01-02 03:04:05+0530', timestamp '20240102T030405';
SELECT timestamp 'Tue Jan 02 03:04:05 2024 PST', timestamp 'Tue, 02 Jan 2024 03:04:05 GMT';
SELECT timestamp '2024-01-02 24:00', timestamp '2024-01-02 03:04 UTC+3', timestamp '0001-01-01 00:00+01';
SELECT timestamp 'infinity', timestamptz '2024-01-02T03:04:05.678Z', timestamptz '2024-01-02 03:04:05+0530';
SELECT timestamptz '20240102T030405', timestamptz 'Tue Jan 02 03:04:05 2024 PST';
SELECT timestamptz 'Tue, 02 Jan 2024 03:04:05 GMT', timestamptz '2024-01-02 24:00';
SELECT timestamptz '2024-01-02 03:04 UTC+3', timestamptz '0001-01-01 00:00+01', timestamptz 'infinity';
SELECT timestamp '2024-01-02 03:04 Mars/Base';
SELECT timestamp '294277-01-01';
SELECT timestamp '03:04';
SELECT timestamptz '2024-01-02 03:04 Mars/Base';
SELECT timestamptz '294277-01-01';
SELECT timestamptz '03:04';

SELECT interval '0', interval '1.5', interval '1 day 2', interval '1 2:03', interval '-1-2', interval '1.5 years';
SELECT interval '1.55 months', interval '1.5 weeks', interval '-1 day +2 hours', interval '1 mon -1 day';
SELECT interval '@ 1 min 2 s ago', interval '1h30m', interval '100:00:00.5', interval '1:02.5';
SELECT interval 'P1Y2M3DT4H5M6.5S', interval 'P-1W', interval 'PT0S', interval 'P0001-02-03T04:05:06';
SELECT interval '1 century 2 decades', interval '3 days 0.000000 seconds', interval '1 day, 2:00:00';
SELECT interval '1 days 2 seconds 3 microseconds';
SELECT interval '1-12';
SELECT interval '1 day 1 day';
SELECT interval 'P';
SELECT interval '';
SELECT interval '1 x';
SELECT interval '2147483648 days';
SELECT interval '200000000 years';

SELECT interval '1' year, interval '1' day, interval '1' minute, interval '1' day to hour;
SELECT interval '1 2:03:04.567' hour, interval '1 2:03:04.567' day to minute, interval '1 2:03:04.567' second(1);
SELECT '2024-01-02 03:04:05.5678'::timestamp(0), '2024-01-02 03:04:05.5678'::timestamptz(2);
SELECT '2024-01-02 03:04:05.5678'::time(3), '1.55 s'::interval(1);
SET TIME ZONE 'America/New_York';

SELECT timestamptz '2024-03-10 02:30'::text, timestamptz '2024-03-10 02:30'::date;
SELECT timestamptz '2024-03-10 02:30'::time, timestamptz '2024-03-10 02:30'::timetz;
SELECT timestamptz '2024-03-10 02:30'::timestamp, timestamptz '2024-11-03 01:30'::text;
SELECT timestamptz '2024-11-03 01:30'::date, timestamptz '2024-11-03 01:30'::time;
SELECT timestamptz '2024-11-03 01:30'::timetz, timestamptz '2024-11-03 01:30'::timestamp;
SELECT timestamptz '1800-01-01'::text, timestamptz '1800-01-01'::date, timestamptz '1800-01-01'::time;
SELECT timestamptz '1800-01-01'::timetz, timestamptz '1800-01-01'::timestamp, timestamptz '20000-07-01'::text;
SELECT timestamptz '20000-07-01'::date, timestamptz '20000-07-01'::time, timestamptz '20000-07-01'::timetz;
SELECT timestamptz '20000-07-01'::timestamp, timestamptz 'infinity'::text, timestamptz 'infinity'::date;
SELECT timestamptz 'infinity'::time, timestamptz 'infinity'::timetz, timestamptz 'infinity'::timestamp;
SELECT date '2024-01-02' = timestamp '2024-01-02', date '2024-01-02' = timestamptz '2024-01-02';
SELECT date '2024-01-02' < timestamp '2024-01-02', date '2024-01-02' < timestamptz '2024-01-02';
SELECT interval '1 mon' = '30 days', interval '-1 h'::time, date 'today' = current_date;
SET TIME ZONE -3.5;

SELECT timestamptz '2024-01-01 00:00Z', current_setting('TimeZone');
SET IntervalStyle = iso_8601;

SELECT interval '0', interval '1-2 3 4:05:06.7', interval '-0.5 s', interval '-1 day';
SELECT '2024-01-01 10:00'::interval;
