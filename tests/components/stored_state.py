"""Give a ``Cluster`` under mocks a state. To give every component the same one, set ``StateReader.resources``."""

from talos_stacks.components.state.migrations import StateReader

_read_during = StateReader.read_during


def reading(resources):
    """Return a ``StateReader.read_during`` that has these resources from the start, because mocks run no migration."""

    def read_during(reader, *migrations):
        reader.resources = resources
        return _read_during(reader, *migrations)

    return read_during
