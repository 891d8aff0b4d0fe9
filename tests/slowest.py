"""Print the slowest test files of JUnit reports: ``python -m tests.slowest REPORT...``."""

import sys
from collections import Counter
from xml.etree import ElementTree

_SHOWN = 20


def main(reports: list[str]) -> None:
    if not reports:
        sys.exit("there is no JUnit report in out/; run `make test` first")
    for report in reports:
        seconds = Counter()
        for case in ElementTree.parse(report).iter("testcase"):
            seconds[case.get("file")] += float(case.get("time", 0))
        sys.stdout.write(f"==> {report}\n")
        sys.stdout.writelines(f"{total:7.1f} s  {file}\n" for file, total in seconds.most_common(_SHOWN))


if __name__ == "__main__":
    main(sys.argv[1:])
