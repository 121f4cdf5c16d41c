"""Runs a command under the installed seccomp profile, in the container of machine.py.

An unlisted system call kills the command, so that a tolerated failure shows too.
"""

import json
import os
import sys
from pathlib import Path

import seccomp

# The number on every architecture. An old libseccomp does not know the name.
CACHESTAT = 451

profile = json.loads(Path("/usr/share/corelog/seccomp.json").read_text())
strict = seccomp.SyscallFilter(seccomp.KILL_PROCESS)
operators = {"SCMP_CMP_EQ": seccomp.EQ, "SCMP_CMP_MASKED_EQ": seccomp.MASKED_EQ}
for rule in profile["syscalls"]:
    is_allowed = {"SCMP_ACT_ALLOW": True, "SCMP_ACT_ERRNO": False}[rule["action"]]
    action = seccomp.ALLOW if is_allowed else seccomp.ERRNO(rule["errnoRet"])
    conditions = [
        seccomp.Arg(one["index"], operators[one["op"]], one["value"], one.get("valueTwo", 0))
        for one in rule.get("args", [])
    ]
    for name in rule["names"]:
        strict.add_rule(action, CACHESTAT if name == "cachestat" else name, *conditions)
strict.load()
os.execv(sys.argv[1], sys.argv[1:])
