#!/usr/bin/env bash
# Makes the tests in a copy of Redis's suite wait until a server that they stop has stopped: `await-stops.sh DIRECTORY`.
# One thread takes SIGSTOP for all. On a busy machine the others go on serving until that thread gets a core.
set -euo pipefail
grep -rl 'exec kill -SIGSTOP' "$1" | xargs sed -i 's/exec kill -SIGSTOP/stop_process/g'
cat >>"$1/support/util.tcl" <<'TCL'

proc stop_process pid {
    exec kill -SIGSTOP $pid
    for {set tries 0} {$tries < 30000} {incr tries} {
        set file [open /proc/$pid/stat]
        set state [read $file]
        close $file
        if {[string match {*) T *} $state]} return
        after 1
    }
    error "process $pid does not stop"
}
TCL
