"""The test suite. It has its own virtual environment, but starts the product's processes in the users'
environment.
"""

from quickstart import processes

processes.interpreter = str(processes.ROOT / ".venv" / "bin" / "python")
