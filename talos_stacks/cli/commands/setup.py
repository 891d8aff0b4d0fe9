"""`talos-stacks setup`: install a project's packages into its .venv, pinned and with hashes."""

from talos_stacks.cli.decorators import command
lazy from talos_stacks.cli.options import Options, resolve_project
lazy from talos_stacks.core.console.terminal import print_progress, print_result, warn
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.project import LOCK_FILE
lazy from talos_stacks.project.environment_update import built_environment, switch_environment
lazy from talos_stacks.project.install_packages import HASHES, REQUIREMENTS, release_error
lazy from talos_stacks.project.lock import read_lock
lazy from talos_stacks.project.release import installed_release
lazy from talos_stacks.project.requirements import read_requirements, unverified_entries

_ABOUT = """Install the packages in requirements.txt into the project's .venv, in which Pulumi runs the program. The
dependencies of talos-stacks get the versions and hashes that this release has locked. Run the command in a fresh
clone, and after you add a package.

The old .venv stays in use until the new one works."""
_EPILOG = """examples:
  talos-stacks setup"""


@command("setup", help=_ABOUT, epilog=_EPILOG)
def run(options: Options) -> int:
    folder = resolve_project(options)
    lock = read_lock(folder)
    if lock is None or not lock.version:
        raise CliError(f"{folder} has no {LOCK_FILE} that names a release; install its packages with its own tools")
    if lock.version != installed_release():
        raise CliError(
            f"{LOCK_FILE} names talos-stacks {lock.version}, but this is {installed_release()};"
            f" install {lock.version}, or run `talos-stacks update` first"
        )
    text, hashes = read_requirements(folder / REQUIREMENTS), read_requirements(folder / HASHES)
    if error := release_error(text):
        raise CliError(error)
    for finding in unverified_entries(text, hashes):
        warn(str(finding))
    print_progress(f"installing the packages in {REQUIREMENTS}")
    with built_environment(folder, text, hashes) as environment:
        switch_environment(folder, environment)
    print_result(f"installed the packages into {folder / '.venv'}")
    return 0
