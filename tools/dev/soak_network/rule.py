"""The rule: each class of calls that succeeds to 99 % with the reference succeeds to 98 % with the tested library."""

from collections import Counter

# For each class of a workload, the number of calls by their outcome: OK, or the text of an error.
Results = list[dict[str, int]]
OK = "OK"


def total(runs: list[Results]) -> Results:
    return [sum((Counter(outcomes) for outcomes in of_class), Counter[str]()) for of_class in zip(*runs)]


def succeeds(outcomes: dict[str, int], percent: int) -> bool:
    return 100 * outcomes.get(OK, 0) >= percent * sum(outcomes.values()) > 0


def judged(reference: Results) -> set[int]:
    return {number for number, outcomes in enumerate(reference) if succeeds(outcomes, 99)}


def misses(reference: Results, runs: list[Results]) -> set[int]:
    """The classes that break the rule in every run."""
    return {number for number in judged(reference) if not any(succeeds(run[number], 98) for run in runs)}
