"""Create virtual environments like those of users."""

import site
import venv


def without_the_checkout(folder):
    """Create one with the packages of the tests, but without the program, as `pulumi install` does in a checkout."""
    venv.create(folder, symlinks=True)
    (packages,) = folder.glob("lib/python*/site-packages")
    # Python does not read the .pth files of a folder that is added this way, so the editable install is left out.
    (packages / "dependencies.pth").write_text(site.getsitepackages()[0])
    (packages / "pip").symlink_to(f"{site.getsitepackages()[0]}/pip")
    return folder
