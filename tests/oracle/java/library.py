"""The members of the library, read from its generated reference page."""

import re
from dataclasses import dataclass
from pathlib import Path

PAGE = Path(__file__).parents[3] / "docs/reference/java-library.md"
SECTIONS = re.findall(r"## (\S+)\n\n```java\n(.*?)\n```", PAGE.read_text(), re.DOTALL)
# Cassandra has classes with the simple names of these.
AMBIGUOUS = ("java.time.LocalDate", "java.time.Duration")
FULL_NAMES = {
    name.split(".")[-1]: name for name, _ in SECTIONS if "." in name and name not in AMBIGUOUS
}
# These have no members, so the page has no heading for them.
FULL_NAMES |= {
    it: f"java.time.temporal.{it}" for it in ("TemporalAdjuster", "TemporalAmount", "TemporalField")
}


@dataclass(frozen=True)
class Member:
    """Its type variables are replaced: keys are strings, and all else are integers."""

    label: str
    owner: str
    # The type of the receiver, if it has one.
    receiver: str | None
    name: str
    # A field has none.
    parameters: list[str] | None
    returns: str


def concrete(text: str) -> str:
    text = (
        re.sub(r"Map<.,.>", "Map<K,V>", text)
        .replace("(T, U)", "(K, V)")
        .replace("Class<X>, Class<Y>", "Class<K>, Class<V>")
    )
    return re.sub(r"\b[EVTXC]\b(?!$)", "Integer", re.sub(r"\bK\b", "String", text))


def with_arguments(name: str) -> str:
    if name.endswith(("Map", "Entry")):
        return name + "<String,Integer>"
    return (
        name + "<Integer>"
        if name.endswith(("List", "Set", "Collection", "Iterable", "Iterator"))
        else name
    )


def parse(full_name: str, signature: str) -> Member:
    owner = full_name if full_name in AMBIGUOUS else full_name.split(".")[-1]
    head, bracket, rest = concrete(signature).rstrip(")").partition("(")
    *modifiers, returns, name = head.split()
    parameters = [with_arguments(it) for it in rest.split(", ") if it] if bracket else None
    label = f"{full_name}: {signature}"
    if returns == "new":
        return Member(label, owner, None, "new", parameters, with_arguments(owner))
    return Member(
        label, owner, None if modifiers else with_arguments(owner), name, parameters, returns
    )


def qualified(body: str) -> str:
    return re.sub(rf"(?<![.\w])({'|'.join(FULL_NAMES)})\b", lambda it: FULL_NAMES[it[0]], body)


MEMBERS = [parse(name, line) for name, lines in SECTIONS for line in lines.splitlines()]
