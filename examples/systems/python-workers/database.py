"""Connects to PostgreSQL."""

import psycopg


def connect() -> psycopg.Connection:
    # Without keepalives, a query would wait forever for a server that has lost its power.
    return psycopg.connect(
        "host=db user=postgres connect_timeout=5 keepalives_idle=5 keepalives_interval=1",
        autocommit=True,
    )
