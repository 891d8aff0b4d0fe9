"""Write the generated reference pages."""

from tools.docs.pages import FOLDER, PAGES, page_text

if __name__ == "__main__":
    for name in PAGES:
        (FOLDER / name).write_text(page_text(name), encoding="utf-8")
