"""A web service that takes deposits into one account, and reports its balance."""

import time

import psycopg
from flask import Flask

app = Flask(__name__)

# Without keepalives, a query would wait forever for a server that has lost its power.
DATABASE = "host=db user=postgres connect_timeout=2 keepalives_idle=2 keepalives_interval=1"


def execute(query: str, *values: object) -> psycopg.Cursor:
    """Runs one statement, and tries again while the database is unavailable."""
    for _ in range(20):
        try:
            with psycopg.connect(DATABASE, autocommit=True) as db:
                return db.execute(query, values)
        except psycopg.OperationalError as error:
            print("retrying:", error, flush=True)
            time.sleep(0.5)
    raise TimeoutError("the database is unavailable")


@app.post("/deposit/<int:amount>")
def deposit(amount: int) -> str:
    execute("INSERT INTO deposits (amount) VALUES (%s)", amount)
    return str(amount)


@app.get("/balance")
def balance() -> str:
    [(total,)] = execute("SELECT coalesce(sum(amount), 0) FROM deposits")
    return str(total)
