"""Flask-Session: each request changes a session."""

from flask import Flask, session
from flask_session import Session  # type: ignore[import-untyped]
from measure import measure
from patience import primary

app = Flask(__name__)
app.config.update(SESSION_TYPE="redis", SESSION_REDIS=primary())
Session(app)


@app.get("/")
def visit() -> str:
    session["visits"] = session.get("visits", 0) + 1
    return str(session["visits"])


client = app.test_client()


def request() -> None:
    assert client.get("/").status_code == 200


measure(request)
