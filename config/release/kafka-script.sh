#!/bin/bash
# Runs the tool of kq that has this file's name. It also works as `sh FILE`, and through a symbolic link.
# The interpreter is bash, because dash drops environment variables that have a dot or a hyphen in their name.

# If bash has found this file in PATH, $0 lacks the directory.
# shellcheck disable=SC2128 # sh has no arrays.
script=${BASH_SOURCE:-$0}
if [ -L "$script" ]; then script=$(readlink -f -- "$script") || exit; fi
case $script in /*) ;; *) script=./$script ;; esac
exec "${script%/*}/kq" --script "${script##*/}" "$@"
