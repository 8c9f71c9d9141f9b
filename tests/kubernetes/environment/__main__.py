"""`python -m environment BINARY COMMAND...` runs a command beside Kubernetes, in the namespaces that `run` has made."""

import os
import subprocess
import sys

from . import control_plane, image, kubelet, network

os.umask(0o022)
network.create_bridge()
image.build(sys.argv[1], os.environ.get("MESSINA_UPGRADE_FROM"))
control_plane.start()
kubelet.start()
os._exit(subprocess.call(sys.argv[2:]))
