"""The redis-py counterpart of failover.mjs."""
import itertools
import json
import os
import sys
import threading
import time

from redis import Redis, RedisError, Sentinel
from redis.backoff import NoBackoff
from redis.retry import Retry

PAUSE_SECONDS = int(sys.argv[1]) / 1000

login = {"username": os.getenv("REDIS_USERNAME"), "password": os.getenv("REDIS_PASSWORD")}
sentinel = Sentinel(
    [("10.0.0.1", 7001), ("10.0.0.2", 7001), ("10.0.0.3", 7001)],
    sentinel_kwargs={**login, "socket_connect_timeout": 1, "socket_timeout": 1, "retry": Retry(NoBackoff(), 0)},
)
client = sentinel.master_for("mymaster", **login, socket_connect_timeout=1, socket_timeout=2)

ROUTES = {"Sentinel": client, "HAProxy": Redis.from_url("redis://127.0.0.1:6379", **login)}


def report(**event):
    # A single write keeps the lines of the threads apart.
    os.write(1, (json.dumps({**event, "atMs": time.time() * 1000}) + "\n").encode())


def produce(name, redis):
    for job in itertools.count(1):
        try:
            begun = {f"overwritten:{job}": "old", f"deleted:{job}": "old"}
            ended = {f"overwritten:{job - 1}": "new", f"created:{job - 1}": "new"}
            pipeline = redis.pipeline(transaction=False)
            pipeline.hset(f"{name}:fields", mapping={**begun, **ended})
            pipeline.hdel(f"{name}:fields", f"created:{job}", f"deleted:{job - 1}")
            pipeline.rpush(name, job).execute()
            report(name=name, job=job)
            report(name=name, info=str(redis.execute_command("CLIENT", "INFO")))
        except RedisError as error:
            print(f"{name}: {error}", file=sys.stderr)
        time.sleep(PAUSE_SECONDS)


for route in sys.argv[2:]:
    threading.Thread(target=produce, args=(f"redis-py/{route}", ROUTES[route]), daemon=True).start()
sys.stdin.read()
