"""Prints what deadheat needs to know about this interpreter, as JSON."""

import json
import sys
import sysconfig

print(
    json.dumps(
        {
            "implementation": sys.implementation.name,
            "version": sys.version_info[:2],
            "build": sys.version,
            "executable": sys.executable,
            "include": sysconfig.get_paths()["include"],
            "abi": sysconfig.get_config_var("LDVERSION") or "",
            "directories": [sysconfig.get_config_var("LIBDIR") or "", sys.base_prefix + "/lib"],
        }
    )
)
