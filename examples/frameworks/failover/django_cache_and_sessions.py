"""Django's cache and sessions by django-redis: each request changes a session."""

import django
from django.conf import settings
from measure import measure
from patience import login, patient, sentinels, to

settings.configure(
    DJANGO_REDIS_CONNECTION_FACTORY="django_redis.pool.SentinelConnectionFactory",
    CACHES={
        "default": {
            "BACKEND": "django_redis.cache.RedisCache",
            "LOCATION": f"redis://{to['service']}/0",
            "OPTIONS": {"SENTINELS": sentinels, "SENTINEL_KWARGS": login, "CONNECTION_POOL_KWARGS": login | patient},
        }
    },
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
)
django.setup()

from django.contrib.sessions.backends.cache import SessionStore  # noqa: E402 - needs the settings

session = SessionStore()
session.create()


def request() -> None:
    found = SessionStore(session.session_key)
    found["visits"] = found.get("visits", 0) + 1
    found.save()


measure(request)
