import os

from django.conf import settings
from django.core.cache import cache
from serve import serve

settings.configure(
    CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": os.environ["REDIS_URL"]}}
)


def request():
    cache.set("page", "text")
    assert cache.get("page") == "text"


serve(request)
