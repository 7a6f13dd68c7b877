"""Adapts the requests that schemathesis generates."""

import os

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData
from schemathesis.openapi.checks import JsonSchemaError

schemathesis.serializer.alias("application/x-ndjson", "text/plain")


@schemathesis.hook
def before_call(context, case, kwargs):
    """Keeps a request from naming another server, waiting, or locking the test out."""
    if isinstance(case.query, dict) and str(case.query.get("wait")).endswith(("s", "m", "h")):
        case.query["wait"] = "1ms"
    if case.path == "/v1/access" or case.path.startswith("/v1/acquire/"):
        case.body = tame(case.body)


@schemathesis.hook
def before_load_schema(context, description):
    """In the plain run, leaves out optional headers. Random ones get nearly every write refused."""
    if os.environ["RUN"] != "plain":
        return
    shared = description["components"]["parameters"]

    def is_kept(parameter):
        parameter = shared.get(parameter.get("$ref", "").split("/")[-1], parameter)
        return parameter["in"] != "header" or parameter.get("required")

    for path in description["paths"].values():
        for operation in path.values():
            if isinstance(operation, dict) and "parameters" in operation:
                operation["parameters"] = list(filter(is_kept, operation["parameters"]))


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """Drops what the description allows in its text, but not in its schemas."""
    if isinstance(failure, AcceptedNegativeData):
        return not has_null_field(case.body)
    if isinstance(failure, JsonSchemaError):  # a value is any bytes, even if they are JSON
        return (case.operation.label, response.status_code) != ("GET /v1/kv/{key}", 200)
    return True


def has_null_field(value):
    if isinstance(value, dict):
        return any(each is None or has_null_field(each) for each in value.values())
    return isinstance(value, list) and any(map(has_null_field, value))


def tame(value, field=""):
    if isinstance(value, dict):
        return {name: tame(each, str(name).lower()) for name, each in value.items()}
    if isinstance(value, list):
        return [tame(each, field) for each in value]
    if field == "url" and isinstance(value, str):
        return os.environ["ISSUER"]
    if field == "waitms" and isinstance(value, int) and value > 1:
        return 1
    return "other" if value == "admin" and field != "rights" else value
