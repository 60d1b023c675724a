# shellcheck shell=sh
# tools.sh - the compiler, CMake, and the virtual environment build/venv.  Set $root to the top of the sources, and
# source this file.  It includes packages.sh.
#
#     . "$root/cmake/tools.sh"
#     packages_install $packages_build
#     venv_install python3.15 pytest     before toolchain_prepare, because a remade environment has no CMake
#     toolchain_prepare
#
# Only what is missing is installed, so a machine that has everything needs no network and no root.

# shellcheck source=/dev/null
. "${root:?}/cmake/packages.sh"
venv=$root/build/venv

# venv_install PYTHON PACKAGE...: let pip install the packages into build/venv.  The environment is remade if its
# interpreter is older than PYTHON.
venv_install()
{
    venv_version=$("$1" -c 'import sys; print(sys.version_info[:2])') || return
    if ! "$venv/bin/python" -c "import pip, sys; sys.exit(sys.version_info < $venv_version)" 2>/dev/null; then
        # The old interpreter's directory in lib/ stays, because configured builds run the CMake that is in it.
        rm -rf "${venv:?}/bin"
        "$1" -m venv "$venv" || return
    fi
    shift
    "$venv/bin/python" -m pip install --quiet --disable-pip-version-check "$@"
}

compiler_is_recent()
{
    printf '#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif\n' | "$1" -E - >/dev/null 2>&1
}

cmake_is_recent()
{
    case $(cmake --version 2>/dev/null) in
        "cmake version 4."[4-9].* | "cmake version 4."??.* | "cmake version "[5-9].*) ;;
        *) return 1 ;;
    esac
}

# Keep your own CC, which CMake checks.  Otherwise export the first compiler that is recent enough, or Debian's clang-22.
# CXX is for libzmq, whose sanitizer must be that of CC.
compiler_prepare()
{
    [ -z "${CC-}" ] || return 0
    for compilers in cc:c++ gcc:g++ gcc-16:g++-16 clang:clang++ clang-22:clang++-22; do
        if compiler_is_recent "${compilers%:*}"; then
            export CC="${compilers%:*}" CXX="${compilers#*:}"
            return
        fi
    done
    has_program apt-get && packages_install clang-22 && export CC=clang-22 CXX=clang++-22
}

# Export a PATH that begins with build/venv/bin and has a CMake that is recent enough.
cmake_prepare()
{
    export PATH="$venv/bin:$PATH"
    ! cmake_is_recent || return 0
    if has_program apt-get; then packages_install python3-venv || return; fi
    has_program python3 || return
    echo "pip installs CMake 4.4 into $venv."
    venv_install python3 'cmake~=4.4.0' && hash -r
}

# Make sure of the compiler and CMake.  A failure names what is missing.
toolchain_prepare()
{
    toolchain_status=0
    if ! compiler_prepare; then
        echo "knarr needs at least GCC 16 or Clang 22. Debian 12 has clang-22 among its security updates." >&2
        toolchain_status=1
    fi
    if ! cmake_prepare; then
        echo "knarr needs at least CMake 4.4, or Python's venv and pip to install it." >&2
        toolchain_status=1
    fi
    return $toolchain_status
}
