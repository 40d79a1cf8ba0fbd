CREATE TABLE deposits (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), amount integer NOT NULL);
