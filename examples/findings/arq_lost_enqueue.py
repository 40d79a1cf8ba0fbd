"""If the connection breaks during arq's `enqueue_job`, it reports that the job exists already."""

import subprocess

from loopback import Proxy, expect, stack_of

ENQUEUE = """
import asyncio, sys, adapter
async def main():
    pool = await adapter.create_pool(adapter.REDIS)
    print(await pool.enqueue_job("work", _job_id=sys.argv[1]))
asyncio.run(main())
"""


def enqueue_job(id: str) -> str:
    env = stack.env | {"REDIS_URL": f"redis://127.0.0.1:{proxy.port}"}
    return subprocess.check_output(["python", "-c", ENQUEUE, id], env=env, text=True).strip()


with stack_of("job-queues/arq") as stack:
    port = stack.redis()[1]
    proxy = Proxy(port)
    expect(enqueue_job("1") == "<arq job 1>", "control: enqueue_job returns job 1")
    expect(enqueue_job("1") == "None", "control: it then returns None, because job 1 exists")

    proxy.filter = lambda chunk, to_server: b"MULTI" not in chunk
    expect(enqueue_job("2") == "None", "the connection breaks, and it returns None for job 2")
    keys = subprocess.check_output(["redis-cli", "-h", "127.0.0.1", "-p", str(port), "keys", "*"])
    expect(sorted(keys.split()) == [b"arq:job:1", b"arq:queue"], "but Redis has no job 2")
