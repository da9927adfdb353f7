"""A job that prints its database user at the start and at the end. It runs until the test writes its exit status to a file."""

import sys
import time
from pathlib import Path

from app import current_user

STATUS = Path("/tmp/status")

print(current_user(), flush=True)
while not (STATUS.exists() and STATUS.read_text()):
    time.sleep(0.1)
print(current_user())
sys.exit(int(STATUS.read_text()))
