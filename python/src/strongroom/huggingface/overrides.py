"""What `Trainer` needs to stand between a program's subclass and the classes behind it."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any


class Call:
    """A call that an override passes on as it has got it, apart from the arguments that it sets.

    The classes behind it may have added, dropped or renamed parameters. So their signatures say
    which argument is which.
    """

    def __init__(self, behind: super, name: str, more: Any, options: dict[str, Any]) -> None:
        self._method, self._more, self._options = getattr(behind, name), list(more), dict(options)
        self._positions: list[str] = []
        self._defaults: dict[str, Any] = {}
        """Of all parameters that a keyword reaches."""
        place: Any = behind
        classes = place.__self_class__.__mro__
        passes_more = passes_options = True
        for kind in classes[classes.index(place.__thisclass__) + 1 :]:
            if name not in vars(kind):
                continue
            parameters = list(inspect.signature(vars(kind)[name]).parameters.values())[1:]
            for it in parameters:
                is_positional = it.kind in (it.POSITIONAL_ONLY, it.POSITIONAL_OR_KEYWORD)
                if passes_more and is_positional and it.name not in self._positions:
                    self._positions.append(it.name)
                if passes_options and it.kind in (it.POSITIONAL_OR_KEYWORD, it.KEYWORD_ONLY):
                    self._defaults.setdefault(
                        it.name, None if it.default is it.empty else it.default
                    )
            passes_more &= any(it.kind is it.VAR_POSITIONAL for it in parameters)
            passes_options &= any(it.kind is it.VAR_KEYWORD for it in parameters)

    @property
    def first(self) -> str:
        """The name of the first parameter. Where Transformers passes it by position, it has the
        same meaning in every subclass.
        """
        return self._positions[0]

    def __getitem__(self, name: str) -> Any:
        if name in self._positions[: len(self._more)]:
            return self._more[self._positions.index(name)]
        return self._options.get(name, self._defaults.get(name))

    def __setitem__(self, name: str, value: Any) -> None:
        if name in self._positions[: len(self._more)]:
            self._more[self._positions.index(name)] = value
        elif value is not self[name]:
            self._options[name] = value

    def run(self) -> Any:
        return self._method(*self._more, **self._options)


@contextmanager
def replaced(owner: Any, name: str, value: Any) -> Iterator[None]:
    before = getattr(owner, name)
    setattr(owner, name, value)
    try:
        yield
    finally:
        setattr(owner, name, before)
