"""`limits`, behind Flask-Limiter and slowapi: python rate_limits.py URL"""

import sys
from urllib.parse import unquote, urlsplit

from limits import parse
from limits.storage import storage_from_string
from limits.strategies import MovingWindowRateLimiter, SlidingWindowCounterRateLimiter

# With redis+cluster:// and redis+sentinel://, limits would send the password as it stands in the URL, percent-encoded.
url = sys.argv[1]
storage = storage_from_string(url, password=unquote(urlsplit(url).password or ""))
for strategy in (MovingWindowRateLimiter, SlidingWindowCounterRateLimiter):
    limiter = strategy(storage)
    assert [limiter.hit(parse("3/minute"), "ann", strategy.__name__) for _ in range(4)] == [True, True, True, False]
assert storage.reset()
print("ok")
