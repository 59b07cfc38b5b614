# Shell functions that the commands in bin/ source. `bootstrap` prepares the virtual environments.

# Quorate starts many processes, some of them short, so cached bytecode matters.
unset PYTHONDONTWRITEBYTECODE

# Python 3.14 is tried after the older versions, because coincurve has no wheel for it (see bin/_coincurve.py).
find_python() {
    found=""
    set -- python3.13 python3.12 python3.11 python3.14 python3 python
    # CI prefers the distribution's Python, on which the installation guide runs. Debian's is also optimised.
    [ "${CI:-}" != true ] || set -- /usr/bin/python3 "$@"
    for name; do
        version=$("$name" -c 'import sys; print("%d.%d" % sys.version_info[:2])' 2>/dev/null </dev/null) || continue
        case $version in
            3.11 | 3.12 | 3.13 | 3.14) PYTHON=$name; return 0 ;;
            *) found="$found $name is $version;" ;;
        esac
    done
    if [ -n "$found" ]; then found="Found:$found"; else found="No Python was found."; fi
    echo "Quorate needs Python 3.11, 3.12, 3.13 or 3.14 on PATH. $found" >&2
    return 1
}

# Usage: bootstrap ROOT LOCK... ROOT is the checkout, and each LOCK is a key of ENVIRONMENTS in bin/_bootstrap.py.
bootstrap() {
    find_python || return 1
    (cd "$1" && shift && "$PYTHON" -B -m bin._bootstrap "$@")
}
