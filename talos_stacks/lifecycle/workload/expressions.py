"""Judge objects with the CEL expressions of a user's health check."""

from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.core.cel import Expression, ExpressionError, LimitError
from talos_stacks.lifecycle.workload.presets import CheckError, field_of
from talos_stacks.lifecycle.workload.spec import Check


class Expressions:
    """The expressions of one check, which the stack file's validation has accepted."""

    def __init__(self, check: Check) -> None:
        self._text = " ".join(check.expr.split())
        self._condition = Expression(check.expr)
        self._heartbeat = Expression(check.heartbeat) if check.heartbeat else None

    def problem(self, obj: Object) -> str:
        """Return why an object is unhealthy, or an empty string. Raises CheckError if waiting cannot help."""
        generation, observed = field_of(obj, "metadata.generation"), field_of(obj, "status.observedGeneration")
        if isinstance(generation, int) and isinstance(observed, int) and observed < generation:
            return f"status.observedGeneration is {observed}, not {generation}"
        try:
            result = self._condition.evaluate(obj)
            if self._heartbeat and result is True:
                self._heartbeat.evaluate(obj)
        except LimitError as error:
            raise CheckError(f"`{self._text}` exceeds a limit: {error}") from None
        except ExpressionError as error:  # a field may be missing only until the operator reports it
            return f"{self._condition.describe_inputs(obj)}; the check cannot be evaluated: {error}"
        if not isinstance(result, bool):
            raise CheckError(f"`{self._text}` is neither true nor false")
        return "" if result else f"{self._condition.describe_inputs(obj)}; expected {self._text}"

    def heartbeat(self, obj: Object) -> str | None:
        """Return the object's heartbeat, or None if it has none."""
        try:
            return repr(self._heartbeat.evaluate(obj)) if self._heartbeat else None
        except ExpressionError:
            return None
