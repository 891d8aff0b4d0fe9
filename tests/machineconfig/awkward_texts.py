"""Texts that YAML, JSON or a template would read as something else."""

AWKWARD_TEXTS = [
    "plain", "", " ", 'a"b', "it's", "a: b", "a #b", "# a", "- a", "? a", ": a", "x\ny", "x\n\n y\n", "\n",
    "x\r\ny", "\t", " before", "after ", "{{ x }}", "{% x %}", "{#", "true", "null", "~", "0123", "1e3", "0x10",
    "1_000", "2024-01-01", ".inf", "%", "@", "`", "|", "> x", ">-", "*a", "&b", "!!int 1", "[", "]", "{", "}",
    ",", "---", "...", "<<", "$patch", "\\", "\\n", "\\u0041", "é☃😀", "\x00\x01\x1b\x7f", "\x85",
    "\u2028\u2029", "\ufeffx", "\ue000", "x" * 5000, "<secret a>",
]  # fmt: skip
