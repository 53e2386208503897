"""The changes that the accounts of workloads list, which an upgrade must keep."""

from collections.abc import Iterable

from facts import Json

# These fields say which change it is. A second try gives it another cause and revision.
IDENTITY = ("time", "by", "fields", "sources")
# These outcomes are only steps, which the verdict replaces.
OPEN = {"Waiting", "Trying"}


def of_objects(objects: Iterable[Json]) -> dict[str, list[Json]]:
    """Returns the changes of each config that has an account, newest first."""
    return {
        one["metadata"]["name"]: account.get("history", [])
        for one in objects
        if (account := one.get("status", {}).get("account"))
    }


def verdicts(change: Json) -> set[str]:
    """Returns the lasting outcomes that a change has had."""
    return {change["outcome"], *change.get("earlierOutcomes", [])} - OPEN


def continues(old: Json, new: Json) -> bool:
    """Whether an entry is the same change, and still says how that ended and why."""
    is_same = all(old.get(field) == new.get(field) for field in IDENTITY)
    return is_same and verdicts(old) <= verdicts(new) and ("cause" in new or "cause" not in old)


def lost(before: Iterable[Json], after: Iterable[Json]) -> list[tuple[str, Json]]:
    """Returns the stored changes that are no longer listed exactly once, with their configs."""
    now = of_objects(after)
    return [
        (name, old)
        for name, changes in of_objects(before).items()
        for old in changes
        if sum(continues(old, new) for new in now.get(name, [])) != 1
    ]
