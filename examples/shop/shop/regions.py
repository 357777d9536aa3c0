"""A request belongs to the region at the start of its path, whichever region's server handles it."""

from contextvars import ContextVar

EU = ["eu-west", "eu-central", "eu-north"]
REGIONS = ["us-east", *EU]

_current = ContextVar("region", default=REGIONS[0])


def current_region():
    return _current.get()


def region_middleware(get_response):
    def handle(request):
        region = request.path.split("/")[1]
        _current.set(region if region in REGIONS else REGIONS[0])
        return get_response(request)

    return handle


def session_key(key, prefix, version):
    """The table `sessions:REGION` has the same placement as that region's rows."""
    return f"sessions:{current_region()}:{version}:{key}"
