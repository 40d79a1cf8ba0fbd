CREATE TABLE invoices AS SELECT 0 AS last, 0 AS token;
CREATE TABLE charges (key text NOT NULL);
CREATE TABLE idempotency_keys (key text PRIMARY KEY);
