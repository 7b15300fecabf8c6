"""One HTTP request to a program of the monitoring container. As a script, it is how `docker exec` makes one."""

import http.client
import sys

TIMEOUT_SECONDS = 8


def fetch(address: tuple[str, int], path: str, method: str = "GET", body: str = "") -> str:
    """The answer to a request, which may have JSON as its body. Raises OSError unless the status is 200."""
    connection = http.client.HTTPConnection(*address, timeout=TIMEOUT_SECONDS)
    try:
        connection.request(method, path, body.encode() or None, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        text = answer.read().decode(errors="replace")
    except http.client.HTTPException as error:
        raise OSError(f"port {address[1]} gave no HTTP answer: {error!r}") from None
    finally:
        connection.close()
    if answer.status != http.client.OK:
        raise OSError(f"port {address[1]} answered {answer.status}: {text.strip()}")
    return text


if __name__ == "__main__":
    try:
        print(fetch(("127.0.0.1", int(sys.argv[1])), *sys.argv[2:]))
    except OSError as failure:
        sys.exit(str(failure))
