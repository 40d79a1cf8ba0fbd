"""A web API that charges an order once for each idempotency key."""

import os

import psycopg
from database import connect
from flask import Flask, request

app = Flask(__name__)


@app.post("/charge")
def charge() -> str:
    key = request.headers["Idempotency-Key"]
    with connect() as db, db.transaction():
        if is_new(db, key):
            db.execute("INSERT INTO charges VALUES (%s)", [key])
    return "charged"


def is_new(db: psycopg.Connection, key: str) -> bool:
    if "ATOMIC" in os.environ:
        claim = "INSERT INTO idempotency_keys VALUES (%s) ON CONFLICT DO NOTHING"
        return db.execute(claim, [key]).rowcount == 1
    # The bug: a request and its duplicate can both find nothing.
    return db.execute("SELECT 1 FROM charges WHERE key = %s", [key]).rowcount == 0


@app.get("/charges")
def charges() -> list[str]:
    with connect() as db:
        return [key for (key,) in db.execute("SELECT key FROM charges")]
