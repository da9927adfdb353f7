"""Altered responses for the fake Vault."""

import json


def changed(**fields):
    """A reply: the usual one with other fields; one that is `...` is left out."""
    def edit(content):
        content = {**content, **fields}
        return {key: value for key, value in content.items() if value is not ...}
    return {"usual": True, "edit": edit}


def twice(key):
    """A reply with a key in it twice."""
    def edit(content):
        text = json.dumps(content)
        return text[:-1] + f', "{key}": {json.dumps(content[key])}' + "}"
    return {"usual": True, "edit": edit}
