"""What a stack's name says about its place in a rollout. It decides only where ``rollout.after`` does not."""

import re
from enum import IntEnum

_TRIAL = re.compile(r"canary|dev(elop|elopment)?|lab|(non|pre)(prod)?|qa|sandbox|stag(e|ing)|stg|test(ing)?|uat")
_PRODUCTION = re.compile(r"live|prd|prod|production")
_JOINED_WORDS = (re.compile(r"[A-Z]?[a-z]+"), re.compile(r"[A-Z]{2,}"), re.compile(r"(?i)canary|sandbox|staging"))
"""What a change of case sets apart, and the words that are never a part of an unrelated one."""


class Tier(IntEnum):
    """A kind of environment. A lower one gets a change earlier."""

    TRIAL = 0
    UNKNOWN = 1
    PRODUCTION = 2


def tier_of(name: str) -> Tier:
    """Judge a stack by the words of its name. A word for a trial wins, as in ``prod-canary``.

    Words that are run together, as in ``prodEU``, count only if no separate word decides, as in ``GitLab-prod``.
    """
    tier = _tier_of_words(re.findall(r"[a-z]+", name.lower()))
    if tier is not Tier.UNKNOWN:
        return tier
    return _tier_of_words([word.lower() for pattern in _JOINED_WORDS for word in pattern.findall(name)])


def _tier_of_words(words: list[str]) -> Tier:
    if any(map(_TRIAL.fullmatch, words)):
        return Tier.TRIAL
    return Tier.PRODUCTION if any(map(_PRODUCTION.fullmatch, words)) else Tier.UNKNOWN
