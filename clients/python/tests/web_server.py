"""A web server in which one request starts a process while others wait for
its lock; see test_fork_requests.py. It prints its port, and then serves."""

import sys

LIBRARY, START, URL = sys.argv[1:]

if LIBRARY == "gevent":
    from gevent import monkey

    monkey.patch_all()
else:
    from eventlet import monkey_patch

    monkey_patch()

import multiprocessing  # noqa: E402
import os  # noqa: E402
import socket  # noqa: E402
import subprocess  # noqa: E402
import threading  # noqa: E402
import time  # noqa: E402

from holdfast_lock import Client  # noqa: E402

WAITERS = 3  # as in test_fork_requests.py
locks = Client(URL)


def start_exporter():
    """Yields in a fork handler, as OpenTelemetry's batch processor does."""
    threading.Thread(target=time.sleep, args=[5], daemon=True).start()
    time.sleep(0.3)


def run_process():
    if START == "subprocess":
        os.register_at_fork(after_in_child=start_exporter)
        # Without preexec_fn, eventlet's subprocess runs no fork handlers.
        subprocess.run(["true"], check=True, preexec_fn=os.getpid)
    else:
        context = multiprocessing.get_context("fork")
        worker = context.Process(target=time.sleep, args=[0.5])
        worker.start()
        worker.join()


def application(environ, respond):
    key = environ["PATH_INFO"]
    with locks.hold(key, exp=600):
        if environ.get("QUERY_STRING") == "start":
            while len(locks.get(key).waiters) < WAITERS:
                time.sleep(0.02)
            run_process()
    respond("200 OK", [])
    return [str(os.getpid()).encode()]


listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1], flush=True)
if LIBRARY == "gevent":
    from gevent.pywsgi import WSGIServer

    WSGIServer(listener, application, log=None).serve_forever()
else:
    from eventlet import wsgi

    wsgi.server(listener, application, log_output=False)
