"""One Maelstrom node for all workloads. With --broken, each has a typical mistake."""

from __future__ import annotations

import itertools
import json
import os
import queue
import sys
import threading
from collections.abc import Callable
from typing import Any

Body = dict[str, Any]
BROKEN = "--broken" in sys.argv


class Node:
    def __init__(self) -> None:
        self.id = ""
        self.neighbors: list[str] | None = None
        self.messages: set[int] = set()
        self.numbers = itertools.count(1)
        self.waiting: dict[int, queue.SimpleQueue[Body]] = {}
        self.output = threading.Lock()

    def send(self, dest: str, body: Body) -> None:
        with self.output:
            print(json.dumps({"src": self.id, "dest": dest, "body": body}), flush=True)

    def call(self, dest: str, timeout: float | None = None, **body: object) -> Body:
        # A counter would confuse replies from before a restart with new ones.
        number = int.from_bytes(os.urandom(6), "big")
        self.waiting[number] = queue.SimpleQueue()
        self.send(dest, {**body, "msg_id": number})
        return self.waiting[number].get(timeout=timeout)

    def update(self, store: str, change: Callable[[Body], Body]) -> Body:
        """Changes the state that all nodes share. The mistake is to write it blindly."""
        while True:
            old = self.call(store, type="read", key="state").get("value", "{}")
            state = json.loads(old)
            reply = change(state)
            # Only a write that changes something makes seq-kv use its latest state.
            new = json.dumps({**state, "version": state.get("version", 0) + 1})
            swap: Body = {"type": "cas", "from": old, "to": new, "create_if_not_exists": True}
            write: Body = {"type": "write", "value": new} if BROKEN else swap
            if self.call(store, key="state", **write)["type"] != "error":
                return reply

    def gossip(self, neighbor: str, message: int) -> None:
        """The mistake is not to retry."""
        try:
            self.call(neighbor, timeout=1, type="broadcast", message=message)
        except queue.Empty:
            if not BROKEN:
                self.gossip(neighbor, message)

    def answer(self, body: Body) -> Body:
        match body["type"]:
            case "init":
                self.id = body["node_id"]
            case "echo":
                return {"echo": body["echo"].lower() if BROKEN else body["echo"]}
            case "generate":
                return {
                    "id": next(self.numbers) if BROKEN else self.call("lin-tso", type="ts")["ts"]
                }
            case "topology":
                self.neighbors = body["topology"][self.id]
            case "broadcast":
                if body["message"] not in self.messages:
                    self.messages.add(body["message"])
                    for neighbor in self.neighbors or []:
                        spawn(self.gossip, neighbor, body["message"])
            case "read" if self.neighbors is not None:
                return {"messages": sorted(self.messages)}
            case "read" | "write" | "cas" if "key" in body:
                return self.call("lww-kv" if BROKEN else "lin-kv", **body)
            case "read" | "add":
                return self.update("seq-kv", lambda state: use_counter_or_set(state, body))
            case "txn":
                return self.update("lin-kv", lambda state: transact(state, body["txn"]))
            case _:
                return self.update("lin-kv", lambda state: use_log(state, body))
        return {}

    def handle(self, src: str, body: Body) -> None:
        reply = {"type": body["type"] + "_ok", **self.answer(body), "in_reply_to": body["msg_id"]}
        self.send(src, reply)


def use_counter_or_set(state: Body, body: Body) -> Body:
    if body["type"] == "read":
        return {"value": state.get("value")}
    if "delta" in body:
        state["value"] = state.get("value", 0) + body["delta"]
    else:
        state["value"] = [*state.get("value", []), body["element"]]
    return {}


def transact(state: Body, steps: list[list[Any]]) -> Body:
    done = []
    for f, key, value in steps:
        if f != "r":
            state[str(key)] = [*state.get(str(key), []), value] if f == "append" else value
        done.append([f, key, state.get(str(key)) if f == "r" else value])
    return {"txn": done}


def use_log(state: Body, body: Body) -> Body:
    logs, committed = state.setdefault("logs", {}), state.setdefault("committed", {})
    if body["type"] == "send":
        log = logs.setdefault(body["key"], [])
        log.append([len(log), body["msg"]])
        return {"offset": len(log) - 1}
    if body["type"] == "poll":
        return {"msgs": {key: logs.get(key, [])[at:] for key, at in body["offsets"].items()}}
    committed.update(body.get("offsets", {}))
    return {"offsets": committed} if "keys" in body else {}


def spawn(work: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments).start()


def main() -> None:
    node = Node()
    for message in map(json.loads, sys.stdin):
        body = message["body"]
        if "in_reply_to" not in body:
            spawn(node.handle, message["src"], body)
        elif body["in_reply_to"] in node.waiting:
            node.waiting[body["in_reply_to"]].put(body)


main()
