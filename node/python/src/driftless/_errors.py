"""The class of an error tells whether its request was applied."""


class DriftlessError(Exception):
    """A request has failed."""


class RefusedError(DriftlessError):
    """Nothing was applied, and other nodes would refuse too, as for a wrong password."""


class UnavailableError(DriftlessError):
    """Nothing was applied, and nothing will be. It is safe to try again."""


class UnknownOutcomeError(DriftlessError):
    """The write may have been applied, or may still be."""
