"""Declared types, multimaps, keys, and the memory of decoded values."""
import ctypes
import datetime
import enum
import random
import struct
import sys
import tracemalloc
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from typing import Annotated, Any, Literal, NamedTuple, NewType, NotRequired, Optional, TypedDict

import msgpack  # type: ignore
import pytest

import grid
from grid._schemas import CheckedForm
from grid._values import ANY, Form, unpack


class Tree(TypedDict):
    size: int
    children: "NotRequired[list[Tree]]"
    later: "NotRequired[OnlyForMypy]"  # type: ignore[name-defined]  # noqa: F821


class Point(NamedTuple):
    x: float
    label: str = ""


class Level(enum.IntEnum):
    LOW = 1


@pytest.mark.parametrize("kind, valid, invalid", [
    (int, [21, True], ["21", 1.5, None]), (float, [1.5, 3], ["1"]), (bool, [False], [0]), (str, [""], [b""]),
    (bytes, [b""], [""]), (None, [None, {}], []), (Any, [None, 1], []), (object, [1], []), ("Unknown", [1], []),
    (datetime.datetime, [datetime.datetime.now(datetime.UTC)], [1]), (Optional[int], [None, 1], ["1"]),
    (list[int] | list[str], [[1], ["a"]], [[1, "a"]]), (Literal["a", Level.LOW], ["a", 1], ["b", []]),
    (list, [[1, "a"]], [{}]), (list[int], [[], [1]], [[1, "2"]]), (Sequence[str], [["a"], "ab"], [[1]]),
    (tuple[int, str], [(1, "a")], [[1], ["a", 1], [1, "a", 2]]), (tuple[int, ...], [(1, 2, 3)], [[1, "a"]]),
    (dict, [{1: 2}], [[]]), (Mapping[str, int], [{"a": 1}], [{1: 1}, {"a": "1"}]),
    (dict[tuple[int, int], str], [{(1, 2): "a"}], [{(1, "2"): "a"}]), (NewType("User", int), [1], ["1"]),
    (Annotated[int, "note"], [1], ["1"]), (Level, [1], [2, "LOW"]), (Point, [(1, "a")], [[], ["a"]]),
    (Tree, [{"size": 1, "newer": 1, "later": 1, "children": [{"size": 2}]}], [{}, {"size": 1, "children": [{}]}])])
def test_a_declared_type_is_checked(kind: Any, valid: list[object], invalid: list[object]) -> None:
    form = Form(kind)
    for value in valid:
        assert form.decode(form.encode(value)) == value
    for value in invalid:
        with pytest.raises(grid.InvalidArgument, match="^payload"):
            form.decode(form.encode(value))


class Side(enum.Enum):
    BUY = "buy"
    ORIGIN = 0, 0
    RANGE = {"from": [1]}


class Rights(enum.IntFlag):
    READ = 1


class Order(TypedDict):
    parts: "NotRequired[list[Order]]"
    side: Side


class Chain(NamedTuple):
    level: Level
    next: "Optional[Chain]" = None


class Link(Chain):
    pass


@pytest.mark.parametrize("kind, sent, received", [
    (Side, "buy", Side.BUY), (Side, [0, 0], Side.ORIGIN), (Rights, 7, Rights(7)), (enum.IntEnum, 5, 5),
    (set[int] | list[int], [1, 1], [1, 1]),
    (Side, {"from": [1]}, Side.RANGE), (Side | complex, "buy", Side.BUY), (Iterable[Level], {1: 2}, {Level.LOW: 2}),
    (Literal[Level.LOW, 2], 1, Level.LOW), (Level | int, 1, Level.LOW), (Level | int, 2, 2), (Side | None, None, None),
    (tuple, [1, [2]], (1, [2])), (tuple[Level, list[int]], [1, [2]], (Level.LOW, [2])), (Point, [1], Point(1, "")),
    (tuple[str, *tuple[int, ...]], ["a", 1], ("a", 1)), (list[int] | tuple[int], [1], [1]), (set, [[1]], {(1,)}),
    (frozenset[Point], [[1]], frozenset({Point(1)})), (Set[Level], [1], {Level.LOW}), (Iterable[int], 1, 1),
    (Iterable[Side], ["buy"], [Side.BUY]), (dict[Side, set[int]], {"buy": [1]}, {Side.BUY: {1}}),
    (Link, [1, [1]], Link(Level.LOW, Chain(Level.LOW))), (grid.Attached[Level], 1, grid.Attached(Level.LOW, b"")),
    (Order, {"side": "buy", "parts": [{"side": "buy"}], "more": [1]},
     {"side": Side.BUY, "parts": [{"side": Side.BUY}], "more": [1]})])
def test_a_value_gets_its_declared_classes_and_can_be_sent_on(kind: Any, sent: object, received: object) -> None:
    form = Form(kind)
    assert repr(form.decode(form.encode(sent))) == repr(received)
    assert repr(form.decode(form.encode(getattr(received, "value", received)))) == repr(received)


def test_only_declarations_with_such_classes_convert() -> None:
    assert Form(dict[str, list[Tree]])._check.convert is None


@pytest.mark.skipif(sys.version_info < (3, 14), reason="annotations are evaluated late from 3.14 on")
def test_annotations_may_have_names_for_type_checkers() -> None:
    names: dict[str, Any] = {"__name__": __name__, **globals()}
    exec("""
type Pair[T] = tuple[T, T]
class Record(TypedDict):
    at: Pair[int]
    price: Decimal
    note: NotRequired[Decimal]
class Row(NamedTuple):
    level: Level
    price: Decimal
class Shop(grid.Actor):
    price: Decimal
""", names)
    assert Form(names["Record"]).decode(ANY.encode({"at": [1, 2], "price": "1"})) == {"at": (1, 2), "price": "1"}
    assert Form(names["Row"]).decode(ANY.encode([1, "1"])).level is Level.LOW
    assert callable(names["Shop"].save)


def test_arrays_are_sent_as_their_values_or_refused_with_the_remedy(member: grid.Node) -> None:
    numpy = pytest.importorskip("numpy")
    member.handle(grid.Handler(1))(lambda value: value)
    with member, grid.Client(member.name) as client:
        def echo(value: object) -> Any:
            return client.call(grid.Handler(1), value)

        assert repr(echo([numpy.int64(7), numpy.float32(0.5), numpy.bool_(True)])) == "[7, 0.5, True]"
        for array in numpy.array([1], "datetime64[s]"), numpy.zeros(1, [("Odd", "i4")]):
            assert echo(grid.Attached(0, array)).data == array.tobytes()
        assert echo(grid.Attached(0, memoryview(array))).data == array.tobytes()
        objects = numpy.array(["cat"], object)
        for data in objects, memoryview(objects), numpy.zeros(1, [("a", "O")]), (ctypes.py_object * 1)("cat"):
            with pytest.raises(TypeError, match="addresses"):
                echo(grid.Attached(0, data))
        for value, reason in [(grid.Attached(0, numpy.ones((2, 3)).T), "ascontiguousarray"),
                              ({"w": numpy.ones(2)}, "grid.Attached"), (numpy.datetime64(1, "ns"), "datetime64")]:
            with pytest.raises(TypeError, match=reason):
                echo(value)


def test_requests_inputs_messages_and_responses_are_checked(member: grid.Node) -> None:
    class Doubler(grid.Actor):
        @grid.on(grid.Handler[int, int](name="double"))
        def double(self, number: int) -> int:
            return 2 * number

    @member.handle(grid.Handler[None, int](2, "sum", input=int))
    def add(_: None, numbers: Iterator[int]) -> Iterator[int]:
        yield sum(numbers)

    member.handle(grid.Handler[Tree, int](1, "size"))(lambda tree: tree["size"])
    member.host("a/doubler", Doubler)
    with member, grid.Client(member.name) as client:
        with pytest.raises(grid.InvalidArgument, match=r"payload.children\[1\].size: expected int, not str"):
            client.call("size", {"size": 1, "children": [{"size": 1}, {"size": "1"}]})
        with pytest.raises(grid.InvalidArgument, match="expected str, not int"):
            client.call(grid.Handler[Tree, str](1), {"size": 1})
        with pytest.raises(grid.InvalidArgument, match="expected int"), client.stream("sum") as upload:
            upload.write("1")
        with pytest.raises(grid.InvalidArgument, match="expected int"):
            member.actor("a/doubler/1").call("double", "21")


def test_a_multimap_is_a_list_of_pairs() -> None:
    def type_of(kind: int, *parts: int, fields: Sequence[str] = ()) -> dict[str, object]:
        return dict(kind=kind, name="Reply", parts=list(parts), fields=list(fields))

    # A struct with an optional list of multimaps, a map, and a variant of a string and a multimap.
    form = CheckedForm([type_of(14, 1, 5, 6, fields=["all", "one", "either"]), type_of(10, 2), type_of(11, 3),
                        type_of(13, 4, 4), type_of(6), type_of(12, 4, 4), type_of(16, 4, 3)], False)
    pairs = [("a", "1"), ("a", "2")]
    value, multimap = {"all": [pairs, []], "one": {"a": "1"}, "either": [1, pairs]}, b"\x82\xa1a\xa11\xa1a\xa12"
    assert form.encode(value).count(multimap) == 2
    assert form.decode(form.encode(value)) == value
    assert form.decode(ANY.encode({"all": [{"a": "1"}], "newer": [{1: 2}]})) == {"all": [pairs[:1]], "newer": [{1: 2}]}
    assert form.encode({"all": [{"a": "1"}]}) == form.encode({"all": [[["a", "1"]]]})
    with pytest.raises(grid.InvalidArgument, match="list of pairs"):
        form.encode({"all": [["ab"]]})


def test_tuples_are_keys(client: grid.Client) -> None:
    value = [{(1, ("a", 2)): [3], "plain": {(): {4: 5}}}]
    assert client.call(grid.Handler[Any, Any](78), value) == value


@pytest.mark.parametrize("row", [b"\x80", b"\x90", b"\x81\x00\x00", b"\x91\x90", b"\xd4\x01\x00"])
def test_a_request_that_would_take_far_more_memory_than_its_size_is_refused(member: grid.Node, row: bytes) -> None:
    member.handle(grid.Handler[Any, int](1))(len)
    rows = 16_000_000 // len(row)
    with member, pytest.raises(grid.InvalidArgument, match="MiB of memory"):
        grid.Client(member.name).call(grid.Handler[grid.Raw, int](1), struct.pack(">BI", 0xdd, rows) + row * rows)


class Padded(NamedTuple("Padded", [(f"field{number}", int) for number in range(50)])):
    _field_defaults = {f"field{number}": 0 for number in range(50)}


@pytest.mark.parametrize("item, row", [(set[int], [1, 2, 3, 4, 5]), (frozenset[int], []), (Padded, []),
                                       (dict[int, set[int]], {1: []}), (set[int] | list[str], [1])])
def test_declared_classes_count_for_the_limit_on_memory(monkeypatch: pytest.MonkeyPatch, item: Any, row: Any) -> None:
    payload, form, scan = msgpack.packb([row] * 20_000), Form(list[item], limited=True), grid._native.scan
    assert len(form.decode(payload)) == 20_000
    monkeypatch.setattr(grid._native, "scan", lambda *arguments: (scan(*arguments)[0], 1 << 20))
    with pytest.raises(grid.InvalidArgument, match="more memory"):
        form.decode(payload)


def test_a_union_gets_back_the_memory_of_its_decoded_items(monkeypatch: pytest.MonkeyPatch) -> None:
    scan = grid._native.scan
    monkeypatch.setattr(grid._native, "scan", lambda *arguments: (scan(*arguments)[0], 1 << 10))
    form = Form(list[tuple[int, int] | tuple[int, int, int]], limited=True)
    assert form.decode(msgpack.packb([[1, 2]] * 20_000)) == [(1, 2)] * 20_000


def test_a_large_set_is_refused_before_it_is_built(monkeypatch: pytest.MonkeyPatch) -> None:
    payload, scan = msgpack.packb([number % 200 for number in range(100_000)]), grid._native.scan
    monkeypatch.setattr(grid._native, "scan", lambda *arguments: (scan(*arguments)[0], 1 << 20))
    with pytest.raises(grid.InvalidArgument, match="more memory"):
        Form(set[int], limited=True).decode(payload)


def test_the_default_limit_refuses_many_small_sets() -> None:
    with pytest.raises(grid.InvalidArgument, match="more memory"):
        Form(list[set[int]], limited=True).decode(msgpack.packb([[1, 2, 3, 4, 5]] * 600_000))


def test_a_conversion_frees_the_decoded_items_at_once() -> None:
    payload, peaks = msgpack.packb([[1, 2]] * 50_000), []
    for form in ANY, Form(list[tuple[int, int]]):
        tracemalloc.start()
        form.decode(payload)
        peaks.append(tracemalloc.get_traced_memory()[1])
        tracemalloc.stop()
    assert peaks[1] < 1.1 * peaks[0]


def test_large_values_of_ordinary_density_arrive(member: grid.Node) -> None:
    member.handle(grid.Handler[list[Any], int](1))(len)
    with member, grid.Client(member.name) as client:
        for value in [0.5] * 2_000_000, [bytes(50 << 20)], [{"id": 70_000, "name": "abc"}] * 1_000_000:
            assert client.call(1, value) == len(value)


@pytest.mark.parametrize("end", [b"", b"\xc1", b"\xd4\xfe\x00", b"\xd4\xff\x00", b"\xd7\xff" + b"\xff" * 8,
                                 b"\xc7\x0c\xff" + bytes(4) + b"\x7f" * 8, b"\x91" * 2000 + b"\x00", b"\x00\x00"])
def test_a_malformed_payload_leaves_no_memory(end: bytes) -> None:
    payload = b"\x92\x92" + msgpack.packb(bytes(1 << 20)) + b"\x00" + end
    tracemalloc.start()
    try:
        for _ in range(10):
            with pytest.raises(grid.InvalidArgument):
                ANY.decode(payload)
        assert tracemalloc.get_traced_memory()[0] < 1 << 20
    finally:
        tracemalloc.stop()


def test_the_scan_accepts_the_same_payloads_as_msgpack() -> None:
    draw = random.Random(1)
    whole = ANY.encode([{"a": [1.5, -40, 2**40, None]}, b"xy", "text" * 9, msgpack.ExtType(1, b"abc"),
                        datetime.datetime(1900, 1, 1, tzinfo=datetime.UTC), msgpack.Timestamp(5, 5000)])
    for _ in range(20_000):
        payload = bytearray(whole)
        payload[draw.randrange(len(whole))] = draw.randrange(256)
        try:
            msgpack.unpackb(payload, raw=True, strict_map_key=False)  # only this form checks nanoseconds
            expected = repr(unpack(payload))
        except TypeError:  # a container as a key
            continue
        except (ValueError, OverflowError):
            with pytest.raises(ValueError):
                grid._native.scan(payload, False)
        else:
            assert repr(ANY.decode(bytes(payload))) == expected
