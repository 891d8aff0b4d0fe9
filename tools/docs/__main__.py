"""Write the generated reference pages, and the tables of the upgrade guide."""

from tools.docs.pages import FOLDER, PAGES, page_text
from tools.docs.upgrade_guide import GUIDE, guide_text

if __name__ == "__main__":
    for name in PAGES:
        (FOLDER / name).write_text(page_text(name), encoding="utf-8")
    GUIDE.write_text(guide_text(), encoding="utf-8")
