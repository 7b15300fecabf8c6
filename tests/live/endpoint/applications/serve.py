"""Serves a request every 50 ms, and prints `ok` or its error."""

import time


def serve(request):
    while True:
        try:
            request()
            print("ok", flush=True)
        except Exception as error:
            print(type(error).__name__, flush=True)
        time.sleep(0.05)
