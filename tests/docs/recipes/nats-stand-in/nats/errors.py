import asyncio


class Error(Exception):
    pass


class NoRespondersError(Error):
    pass


class TimeoutError(asyncio.TimeoutError):
    pass
