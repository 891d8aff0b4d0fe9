"""A deprecated name, for editable installs. See talos_stacks/deprecated/."""

from talos_stacks.deprecated import forward, run

run("provider") if __name__ == "__main__" else forward(__name__)
