"""A small shop that uses Redis for cached pages, sessions, a rate limit, and a lock around its stock.

What happens while Redis fails over is decided here, use by use:

- Pages are served without the cache: slower, but they are served.
- The rate limit lets everybody pass (fail open).
- Sessions and orders are retried for `PATIENCE_SECONDS`; then the answer is 503 with `Retry-After`.

Environment: CONNECTION and PLACE as in docs/guide/connecting.md, STOCK (an SQLite file), PATIENCE_SECONDS, and RATE_LIMIT
(requests of one visitor in ten seconds).
"""

import importlib
import os
import secrets
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from pathlib import Path
from typing import Annotated, Any

import anyio.to_thread
import redis
from caching import CacheMiddleware, ResponseCache
from common import connection, patiently
from fastapi import Cookie, Depends, FastAPI, HTTPException, Request, Response
from fastapi.responses import JSONResponse
from redis.exceptions import RedisClusterException

from topologies.recipes.distributed_lock import FencedCounter, FencedLock, Lease, StaleToken
from topologies.recipes.rate_limiter import FixedWindow
from topologies.recipes.session_store import SessionStore

PATIENCE_SECONDS = float(os.environ.get("PATIENCE_SECONDS", "2"))
"""How long a visitor waits for an answer. Enough for a switchover, far less than a failover takes."""
RATE_LIMIT = int(os.environ.get("RATE_LIMIT", "100"))
STOCK = Path(os.environ.get("STOCK", "stock.sqlite"))
RATE_SECONDS = 10
SESSION_SECONDS = 1800.0
LOCK_SECONDS = 5.0
PAGE_SECONDS = 5.0
THREADS = 100
"""Requests that can wait for Redis at the same time."""
RENDER_SECONDS = 0.02
"""What a page costs without the cache."""

client: Callable[[], Any] = importlib.import_module(connection["topology"]).client


class CurrentClient:
    """Asks for the client at each command, so that recipes follow the primary after a failover."""

    def execute_command(self, *command: Any) -> Any:
        return client().execute_command(*command)


current_client = CurrentClient()
sessions = SessionStore(current_client, SESSION_SECONDS)
limiter = FixedWindow(current_client, RATE_LIMIT, RATE_SECONDS)


def retry[T](call: Callable[[], T]) -> T:
    """The result of `call`, which is retried for as long as a visitor waits."""
    return patiently(call, PATIENCE_SECONDS)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    anyio.to_thread.current_default_thread_limiter().total_tokens = THREADS
    yield


app = FastAPI(title="shop", lifespan=lifespan)
app.add_middleware(CacheMiddleware, cache=ResponseCache(client, PAGE_SECONDS), paths=("/products/",))


@app.exception_handler(StaleToken)
def answer_conflict(_: Request, __: Exception) -> JSONResponse:
    return JSONResponse({"detail": "somebody else was faster; please try again"}, 409)


@app.exception_handler(redis.RedisError)
@app.exception_handler(RedisClusterException)
def answer_unavailable(_: Request, __: Exception) -> JSONResponse:
    return JSONResponse({"detail": "not now; please try again"}, 503, {"retry-after": "2"})


def check_rate_limit(request: Request) -> None:
    """Answers 429 above the limit. The limit protects the shop and must not close it, so without Redis everybody passes."""
    visitor = request.client.host if request.client else "unknown"
    try:
        decision = limiter.hit(visitor)
    except (redis.RedisError, RedisClusterException):
        return
    if not decision.allowed:
        seconds_left = RATE_SECONDS - decision.at_microseconds / 1e6 % RATE_SECONDS
        raise HTTPException(429, "too many requests", {"retry-after": str(int(seconds_left) + 1)})


def current_user(session: Annotated[str | None, Cookie()] = None) -> str:
    """The user whose session the cookie names."""
    fields = retry(lambda: sessions.access(session)) if session else None
    if fields is None:
        raise HTTPException(401, "please log in")
    return fields["user"]


@app.get("/products/{name}")
def product(name: str) -> dict[str, str]:
    time.sleep(RENDER_SECONDS)
    return {"product": name, "text": f"Everything about {name}."}


@app.post("/login", dependencies=[Depends(check_rate_limit)])
def login(user: str, response: Response) -> dict[str, str]:
    session = secrets.token_urlsafe(32)  # chosen before the first attempt, so that a retry starts no second session
    retry(lambda: sessions.start(session, {"user": user}))
    response.set_cookie("session", session, httponly=True, samesite="lax")
    return {"user": user}


@app.get("/me")
def me(user: Annotated[str, Depends(current_user)]) -> dict[str, str]:
    return {"user": user}


@app.post("/logout")
def logout(response: Response, session: Annotated[str | None, Cookie()] = None) -> dict[str, str]:
    if session:
        retry(lambda: sessions.logout(session))
    response.delete_cookie("session")
    return {"user": ""}


@app.post("/products/{name}/orders", status_code=201)
def order(name: str, user: Annotated[str, Depends(current_user)]) -> dict[str, str | int]:
    """Orders one piece. The lock keeps others out; its fencing token stops a request that lost the lock without noticing."""
    lock = FencedLock(current_client, f"product:{name}", LOCK_SECONDS)
    try:
        number = add_order(name, acquire(lock))
    except StaleToken as stale:
        lock.newest_token = stale.newest  # a failover forgot the last tokens
        number = add_order(name, acquire(lock))
    finally:
        release(lock)
    return {"product": name, "user": user, "number": number}


def add_order(name: str, lease: Lease) -> int:
    """The number of the new order. Raises StaleToken."""
    with closing(FencedCounter(STOCK)) as orders:
        number = orders.read(name, lease) + 1
        orders.write(name, lease, number)
    return number


def acquire(lock: FencedLock) -> Lease:
    """Waits for the lock; answers 503 when a visitor would wait too long."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        lease = patiently(lock.acquire, deadline - time.monotonic())
        if lease:
            return lease
        time.sleep(0.01)
    raise HTTPException(503, "many people order this product; please try again", {"retry-after": "1"})


def release(lock: FencedLock) -> None:
    """Releases the lock. Without an answer from Redis it expires after LOCK_SECONDS."""
    try:
        lock.release()
    except (redis.RedisError, RedisClusterException):
        return
