"""The public path of the app `foundation.audit`. Its `models` is an alias (`quorate.moved_modules`)."""
