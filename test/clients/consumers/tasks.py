"""The application of ../celery_test.go. Each line of its input starts a task."""

import faulthandler
import os
import signal
import threading

import fencekv
from billiard.util import set_pdeathsig
from celery import Celery, signals


def offer_stacks() -> None:
    """Celery and its pool have handlers for the more usual signals."""
    file = os.open(f"{os.environ['STACKS']}/{os.getpid()}", os.O_WRONLY | os.O_CREAT)
    faulthandler.register(signal.SIGPWR, file, chain=True)


offer_stacks()
os.register_at_fork(after_in_child=offer_stacks)

app = Celery(broker="memory://", broker_transport_options={"polling_interval": 0.05})
config = fencekv.Client(timeout=30).config(
    os.environ["LAYERS"].split(","), optional=os.environ["OPTIONAL"], name=os.environ["NAME"]
)
exec(os.environ["ADVICE"])


@signals.worker_process_init.connect
def outlive_forking_thread(**_: object) -> None:
    """Celery has Linux kill a process of the pool when the thread that has forked it ends.

    With Redis or RabbitMQ, that is the main thread. With this broker, a replacement comes from a
    thread that ends early in the shutdown. If the replacement still waits for a task then, it dies
    without its hook and with the lock of the queue, for which the worker waits forever.
    """
    set_pdeathsig(0)


@app.task
def show() -> None:
    os.write(1, f"{config.current['mode']} {os.getpid()}\n".encode())  # Celery replaces sys.stdout


def start_tasks() -> None:
    while os.read(0, 100):
        show.delay()


@signals.worker_ready.connect
def on_ready(**_: object) -> None:
    threading.Thread(target=start_tasks, daemon=True).start()
