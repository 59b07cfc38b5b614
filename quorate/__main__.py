"""Entry point for `python -m quorate`, which is the same as the `quorate` command."""

from quorate.cli import main

if __name__ == "__main__":
    main(prog_name="quorate")
