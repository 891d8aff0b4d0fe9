"""Run one Pulumi program for ``talos_stacks/engine/tools/language_host.py``, in the project's virtual environment.

The first argument is the SDK's settings as JSON, the second is the program. The stack's configuration is in the
environment. The rules follow Pulumi's script of the same name (sdk/python/cmd, v3.281.0). This file imports nothing
from the project, because the environment may not have it.
"""  # noqa: N999

import asyncio
import json
import logging
import runpy
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import TracebackType

import pulumi
from pulumi import runtime

ALREADY_REPORTED = 32
"""The exit code after which the language host adds no error of its own."""


def execute(program: Path) -> None:
    """Run a file or a folder as ``__main__``.

    A folder is on ``sys.path`` only until its ``__main__.py`` returns, which is before outputs and hooks run.
    """
    if program.is_dir() and not (program / "__main__.py").is_file():
        raise pulumi.RunError(f"unable to find main python program `__main__.py` in `{program}`")
    runpy.run_path(str(program), run_name="__main__")


def format_user_traceback(program: Path) -> str:
    """Format the current exception, starting at the program's first frame. A syntax error has its own location."""
    error = sys.exception()
    if isinstance(error, SyntaxError) and error.filename:
        return "".join(traceback.format_exception_only(error))
    main = program / "__main__.py" if program.is_dir() else program
    frames = traceback.extract_tb(sys.exc_info()[2])
    for index, frame in enumerate(frames):
        if Path(frame.filename) == main:
            return traceback.format_exc(limit=index - len(frames))
    return traceback.format_exc()


def report_unless_interrupt(kind: type[BaseException], error: BaseException, frames: TracebackType | None) -> None:
    """Print an uncaught exception, except for the interrupt with which the language host ends a program."""
    if not issubclass(kind, KeyboardInterrupt):
        sys.__excepthook__(kind, error, frames)


def main() -> int:
    """Run the program and return its exit code. An interrupt is not caught, and unfinished tasks are not awaited."""
    settings, program = json.loads(sys.argv[1]), Path(sys.argv[2])
    sys.argv = sys.argv[2:]
    sys.excepthook = report_unless_interrupt
    runtime.set_all_config(runtime.get_config_env(), runtime.get_config_secret_keys_env())
    runtime.configure(runtime.Settings(**settings))
    logging.getLogger("asyncio").setLevel(logging.CRITICAL)  # a failed program leaves outputs unresolved
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    with ThreadPoolExecutor(max_workers=max(settings["parallel"], 1) * 4) as executor:
        loop.set_default_executor(executor)
        try:
            loop.run_until_complete(runtime.run_in_stack(lambda: execute(program)))
        # Pulumi's script needs this name although older SDKs lack it, so a program fails here as it would there.
        except runtime.settings._ErrorAlreadyReported:  # type: ignore[attr-defined]
            return ALREADY_REPORTED
        except pulumi.RunError as error:
            pulumi.log.error(str(error))
            return ALREADY_REPORTED
        except Exception:
            pulumi.log.error(f"Program failed with an unhandled exception:\n{format_user_traceback(program)}")
            return ALREADY_REPORTED
    return 0


if __name__ == "__main__":
    sys.exit(main())
