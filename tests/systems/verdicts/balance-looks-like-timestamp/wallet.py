"""Reads a balance, and writes it back with a deposit."""

from web import Reply, number, redis, serve


def balance() -> int:
    return number("balance") or 1_500_000_000


def deposit() -> Reply:
    redis("SET", "balance", balance() + 10)
    redis("INCR", "deposits")
    return 200, {"deposited": 10}


def wallet() -> Reply:
    return 200, {"balance": balance(), "deposits": number("deposits")}


serve(deposit, wallet)
