"""``python -m tests.e2e.support.removing FOLDER ADDRESS ID``: `etcdctl member remove ID` on a master. Run inside a lab."""

import asyncio
import sys
from pathlib import Path

from tests.e2e.support.keys import member_at

if __name__ == "__main__":
    asyncio.run(member_at(Path(sys.argv[1]), sys.argv[2]).remove(int(sys.argv[3], 16)))
