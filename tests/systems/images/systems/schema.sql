CREATE TABLE register AS SELECT 0 AS value;
