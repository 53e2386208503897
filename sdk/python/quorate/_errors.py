"""The errors of the client."""


class Error(Exception):
    """A failed operation. `kind` is the local API's problem type, such as `bounds`."""

    def __init__(self, detail: str, kind: str = "") -> None:
        super().__init__(detail)
        self.kind = kind


class Busy(Error):
    """Others held the lock for the whole wait."""


class Lost(Error):
    """The lock or message is no longer held, or is about to expire."""


class Unavailable(Error):
    """The operation is not possible now, and nothing was changed."""


class Uncertain(Error):
    """No result arrived, so the operation may have been done."""


class Stopped(Exception):
    """The caller has ended a wait."""


def of_problem(kind: str, detail: str) -> Error:
    """Returns the error for a problem type."""
    classes: dict[str, type[Error]] = {
        "lock-busy": Busy,
        "gone": Lost,
        "unavailable": Unavailable,
        "too-many": Unavailable,
        "lock-full": Unavailable,
        "uncertain": Uncertain,
    }
    return classes.get(kind, Error)(detail, kind)
