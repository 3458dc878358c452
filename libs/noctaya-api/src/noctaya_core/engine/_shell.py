"""The simple commands of a start script, as far as its text determines them. Nothing is run.

This is no full shell: text that depends on a program's output, a file or an undeclared variable is `UNKNOWN`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

UNKNOWN: Final = "\0"
"""Stands for text that is known only at run time. No real argument can hold this character."""
_SPLIT: Final = "\1"
"""A blank in an unquoted expansion, which ends an argument but not an assignment."""
_QUOTED: Final = "\2"
"""Marks a quote, so that an empty argument stays and a quoted word is no keyword."""

_GAP: Final = re.compile(r"(?:[ \t]|\\\n)*(?:#[^\n]*)?")
_REDIRECTION: Final = re.compile(r"&>>?|\d*(?:<<<|<<-?|[<>]&|>>|>\||<>|[<>](?!\())")
_OPERATOR: Final = re.compile(r"&&|\|\||;;|\|&|[;&|()\n]")
_WORD_PART: Final = re.compile(r"""'[^']*'|\\.|[<>]\(|["$`]|[^ \t\n;&|()<>'"$`\\]+""", re.DOTALL)
_QUOTED_PART: Final = re.compile(r"""\\[\n"$`\\]?|["$`]|[^"$`\\]+""")
_NESTED_PART: Final = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*"|[(){}]|[^\\'"(){}]+""", re.DOTALL)
_BACKQUOTED: Final = re.compile(r"(?:\\.|[^`\\])*`", re.DOTALL)
_PARAMETER: Final = re.compile(r"[A-Za-z_]\w*|[\d@*#?$!-]", re.ASCII)
_BRACED: Final = re.compile(r"(\w+|[@*])(:?[-=?].*)?", re.DOTALL)
_PATTERN: Final = re.compile(r"[*?\[{~]")
_ASSIGNMENT: Final = re.compile(r"([A-Za-z_]\w*)(\+?)=(.*)", re.DOTALL)

_OPENING: Final = frozenset({"if", "while", "until", "for", "case", "{"})
_CLOSING: Final = frozenset({"fi", "done", "esac", "}"})
_KEYWORDS: Final = _OPENING | _CLOSING | {"then", "elif", "else", "do", "!"}
_WRAPPERS: Final = frozenset({"exec", "env", "nohup", "time", "command"})
_DECLARING: Final = frozenset({"export", "readonly", "declare", "local"})


class ShellSyntaxError(ValueError):
    """A quote or a bracket of the script is not closed."""


@dataclass(frozen=True)
class Command:
    """A program with its arguments, and the variables of interest that it gets."""

    words: tuple[str, ...]
    env: Mapping[str, str]
    end: int = field(default=0, compare=False)
    """Where its last word ends in the script."""


class Script:
    """The script of `sh -c`.

    Args:
        text: the script.
        env: the container's variables.
        arguments: `$0`, `$1` and so on.
        watched: the variables to report with each command.
        limit: returns the text of an expansion, or UNKNOWN once there has been too much.
    """

    def __init__(
        self,
        text: str,
        *,
        env: Mapping[str, str],
        arguments: Sequence[str],
        watched: Collection[str],
        limit: Callable[[str], str],
    ) -> None:
        self._text, self._at = f"{text}\n", 0
        self._watched, self._limit = watched, limit
        self._exported = set(env)
        self._variables = {**env, **{str(index): word for index, word in enumerate(arguments)}}
        self._variables["@"] = f"{_QUOTED}{_SPLIT}{_QUOTED}".join(arguments[1:])
        self._positional = ("@", *map(str, range(1, len(arguments))))
        self._blocks: list[str] = []
        """The keywords and parentheses that are open."""
        self._set_in_block: set[str] = set()
        self._set_in_chain: set[str] = set()
        """Variables set after `&&` or `||`. Like those of a block, they are uncertain after its end."""

    def commands(self) -> Iterator[Command]:
        """The simple commands in their order, of all branches. Raises ShellSyntaxError."""
        words: list[str] = []
        heredocs: list[str] = []
        before = ""
        end = 0
        while self._match(_GAP) is not None and self._at < len(self._text):
            if redirection := self._match(_REDIRECTION):
                self._match(_GAP)
                target = self._word().replace(_QUOTED, "")
                if redirection.lstrip("0123456789") in {"<<", "<<-"}:
                    heredocs.append(target)
            elif (operator := self._match(_OPERATOR)) is None:
                words.append(self._word())
                end = self._at
            elif operator == "(" and words and words[-1].endswith("="):  # an array
                self._nested("(", ")")
                words[-1] += UNKNOWN
            else:
                chained = before in {"&&", "||", "|"} or operator in {"|", "&"}
                if command := self._command(words, chained=chained):
                    yield replace(command, end=end)
                if words or operator != "\n":  # a chain goes on after `&&` at the end of a line
                    before = operator
                    self._end_command(operator)
                words = []
                if operator == "\n":
                    self._skip_heredocs(heredocs)

    def _command(self, words: list[str], *, chained: bool) -> Command | None:
        """The program that these words run, if any. Their keywords and assignments take effect."""
        start = 0
        while start < len(words) and words[start] in _KEYWORDS:
            self._keyword(words[start])
            if words[start] == "for":
                self._forget(words[start + 1 : start + 2])
            start += 1
        own: dict[str, str] = {}
        while start < len(words) and (words[start] in _WRAPPERS or _ASSIGNMENT.fullmatch(words[start])):
            own |= _assigned(words[start])
            start += 1
        if start == len(words):
            self._assign(own, chained=chained)
            return None
        if self._builtin(words[start], words[start + 1 :], chained=chained):
            return None
        env = {name: self._variables.get(name, UNKNOWN) for name in self._watched if name in self._exported}
        fields = (part for word in words[start:] for part in word.split(_SPLIT) if part)
        return Command(tuple(part.replace(_QUOTED, "") for part in fields), env | own)

    def _builtin(self, name: str, operands: list[str], *, chained: bool) -> bool:
        """Apply a command of the shell that changes variables. False for any other command."""
        if name in _DECLARING:
            for word in operands:
                self._assign(_assigned(word), chained=chained)
                if name == "export":
                    self._exported.add(word.partition("=")[0])
        elif name in {"read", "unset"}:
            self._forget(operands)
        elif name in {".", "source", "eval"}:
            self._variables.clear()
        elif name == "shift" or (name == "set" and "--" in operands):
            self._forget(self._positional)
            self._positional = ()
        else:
            return False
        return True

    def _assign(self, values: Mapping[str, str], *, chained: bool) -> None:
        self._variables.update(values)
        if chained:
            self._set_in_chain.update(values)
        if self._blocks:
            self._set_in_block.update(values)

    def _end_command(self, operator: str) -> None:
        if operator != "&&":
            self._forget(self._set_in_chain)
            self._set_in_chain.clear()
        if operator == "(":
            self._blocks.append(operator)
        elif operator == ")" and self._blocks[-1:] == ["("]:
            self._keyword("}")
        elif operator == ";;":
            self._keyword("else")

    def _keyword(self, keyword: str) -> None:
        if keyword in _OPENING:
            self._blocks.append(keyword)
            return
        self._forget(self._set_in_block)
        self._set_in_block.clear()
        if keyword in _CLOSING and self._blocks:
            self._blocks.pop()

    def _forget(self, variables: Collection[str]) -> None:
        self._variables.update(dict.fromkeys(variables, UNKNOWN))

    def _skip_heredocs(self, delimiters: list[str]) -> None:
        for delimiter in delimiters:
            while self._at < len(self._text):
                start, self._at = self._at, self._text.index("\n", self._at) + 1
                if self._text[start : self._at].strip() == delimiter:
                    break
        delimiters.clear()

    def _word(self) -> str:
        """The next word, expanded but not yet split."""
        parts = []
        while (part := self._match(_WORD_PART)) is not None:
            if part == '"':
                parts.append(_QUOTED + self._double_quoted())
            elif part in {"$", "`"}:
                parts.append(re.sub(r"[ \t\n]+", _SPLIT, self._expansion(part, quoted=False)))
            elif part in {"<(", ">("}:
                self._nested("(", ")")
                parts.append(UNKNOWN)
            elif part[0] == "'":
                parts.append(_QUOTED + part[1:-1])
            elif part[0] == "\\":
                parts.append("" if part == "\\\n" else _QUOTED + part[1:])
            else:
                parts.append(part if part in _KEYWORDS else _PATTERN.sub(UNKNOWN, part))
        if not parts:
            raise ShellSyntaxError
        return "".join(parts)

    def _double_quoted(self) -> str:
        parts = []
        while (part := self._expect(_QUOTED_PART)) != '"':
            if part in {"$", "`"}:
                parts.append(self._expansion(part, quoted=True))
            elif part != "\\\n":
                parts.append(part[-1] if part[0] == "\\" else part)
        return "".join(parts)

    def _expansion(self, mark: str, *, quoted: bool) -> str:
        """The value of what follows a dollar sign or a backquote."""
        if mark == "`":
            self._expect(_BACKQUOTED)
            return UNKNOWN
        if name := self._match(_PARAMETER):
            return self._limit(self._variables.get(name, UNKNOWN))
        following = self._text[self._at]
        if following not in "({":
            return UNKNOWN if following in "'\"" and not quoted else mark
        self._at += 1
        inner = self._nested(following, ")" if following == "(" else "}")
        if following == "(" or (braced := _BRACED.fullmatch(inner)) is None:
            return UNKNOWN
        value = self._limit(self._variables.get(braced[1], UNKNOWN))
        return UNKNOWN if braced[2] and not value else value

    def _nested(self, opening: str, closing: str) -> str:
        """The text up to the bracket that closes the one just read."""
        start, depth = self._at, 1
        while depth:
            part = self._expect(_NESTED_PART)
            if part == opening:
                depth += 1
            if part == closing:
                depth -= 1
        return self._text[start : self._at - 1]

    def _match(self, pattern: re.Pattern[str]) -> str | None:
        found = pattern.match(self._text, self._at)
        if found is None:
            return None
        self._at = found.end()
        return found[0]

    def _expect(self, pattern: re.Pattern[str]) -> str:
        if (found := self._match(pattern)) is None:
            raise ShellSyntaxError
        return found


def _assigned(word: str) -> dict[str, str]:
    """The variable that a word assigns, with its value; empty for another word."""
    assignment = _ASSIGNMENT.fullmatch(word)
    if assignment is None:
        return {}
    name, appends, value = assignment.groups()
    return {name: UNKNOWN if appends else value.replace(_SPLIT, " ").replace(_QUOTED, "")}
