"""What the benchmark scripts share: child processes, builds and tables."""

import sys
from pathlib import Path

# Nodes are started by the package of the wheel, in the version of this checkout.
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "node/server/packaging/python"))
