# Shell functions that the commands in bin/ source. `bootstrap` prepares the virtual environments.

# Quorate starts many processes, some of them short, so cached bytecode matters.
unset PYTHONDONTWRITEBYTECODE

# Python 3.15 has to wait for coincurve (docs/development/architecture.md).
find_python() {
    found=""
    for name in python3.14 python3 python; do
        version=$("$name" -c 'import sys; print("%d.%d" % sys.version_info[:2])' 2>/dev/null </dev/null) || continue
        case $version in
            3.14) PYTHON=$name; return 0 ;;
            *) found="$found $name is $version;" ;;
        esac
    done
    if [ -n "$found" ]; then found="Found:$found"; else found="No Python was found."; fi
    echo "Quorate needs Python 3.14 on PATH. $found" >&2
    return 1
}

# Usage: exit_with_help MODULE ARGUMENT... If an argument asks for help, this prints it without installing anything.
# MODULE is a Python program that needs no package. Without it, the help is the opening comment of the script.
exit_with_help() {
    module=$1
    shift
    for argument in "$@"; do
        case $argument in -h | --help) ;; *) continue ;; esac
        [ -z "$module" ] || { find_python && PYTHONPATH=$root exec "$PYTHON" -B -P -m "$module" --help; }
        sed -n '2,/^[^#]/s/^# //p' "$0"
        exit 0
    done
}

# Usage: bootstrap ROOT LOCK... ROOT is the checkout, and each LOCK is a key of ENVIRONMENTS in bin/_bootstrap.py.
bootstrap() {
    find_python || return 1
    (cd "$1" && shift && "$PYTHON" -B -m bin._bootstrap "$@")
}
