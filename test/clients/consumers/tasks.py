"""The application of ../celery_test.go. Each line of its input starts a task."""

import os
import threading

import fencekv
from celery import Celery, signals

app = Celery(broker="memory://", broker_transport_options={"polling_interval": 0.05})
config = fencekv.Client(timeout=30).config(
    os.environ["LAYERS"].split(","), optional=os.environ["OPTIONAL"], name=os.environ["NAME"]
)
exec(os.environ["ADVICE"])


@app.task
def show() -> None:
    os.write(1, f"{config.current['mode']} {os.getpid()}\n".encode())  # Celery replaces sys.stdout


def start_tasks() -> None:
    while os.read(0, 100):
        show.delay()


@signals.worker_ready.connect
def on_ready(**_: object) -> None:
    threading.Thread(target=start_tasks, daemon=True).start()
