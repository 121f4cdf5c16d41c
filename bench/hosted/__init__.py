"""The servers and loads of bench/services. See "Services" in bench/METHOD.md."""
