#!/usr/bin/env python3
"""Prints grid/docs/reference/commands.md, from the man pages of gridnode and gridctl.

    tools/dev/commands_page.py build/release/bin > grid/docs/reference/commands.md

It reads only the requests that grid/admin/settings/command_line.cc writes. The test
GeneratedPages.CommandsAreCurrent checks the committed page.
"""

import argparse
import dataclasses
import pathlib
import re
import subprocess
import textwrap

HEAD = """# Commands

This page is generated from the programs' `--manual`. Don't edit it, but run
`tools/dev/commands_page.py build/release/bin > grid/docs/reference/commands.md`.

[Programs](programs.md) has examples."""

# Flags, URLs and patterns become code, because Markdown would change them.
CODE = re.compile(r"`[^`]*`|--[a-z][a-z-]*|[^\s,;]*(\*|://)([^\s;]*[^\s,;:])?")

# An option's names with its value, and its help.
Option = tuple[str, str]


@dataclasses.dataclass
class Section:
    title: str
    description: str = ""
    options: list[Option] = dataclasses.field(default_factory=list)
    shared: list[str] = dataclasses.field(default_factory=list)  # the flags that it has in common with others
    footer: str = ""


def read_manual(program: pathlib.Path) -> list[Section]:
    manual = subprocess.run([program, "--manual"], check=True, stdout=subprocess.PIPE, text=True).stdout
    sections: list[Section] = []
    for request, argument, lines in re.findall(r"^\.(\w+) ?(.*)\n((?:[^.].*\n)*)", manual, re.MULTILINE):
        argument, text = plain(argument), plain(lines)
        if request in ("SH", "SS"):
            sections.append(Section(argument, text))
        elif request == "B":
            sections[-1].options.append((argument, text))
        elif request == "PP" and text:
            sections[-1].shared = re.findall(r"--[a-z-]+", text)
        elif request == "nf":
            sections[-1].footer = text
    return sections


def plain(roff: str) -> str:
    return roff.replace("\\&", "").replace("\\-", "-").replace("\\e", "\\").strip()


def markdown(text: str) -> str:
    return CODE.sub(lambda code: f"`{code[0].strip('`')}`", text)


def paragraph(text: str) -> str:
    return textwrap.fill(text, 110, break_on_hyphens=False)


def table(options: list[Option]) -> str:
    rows = [(f"`{names.replace(',', ', ')}`", markdown(text).replace("|", "\\|")) for names, text in options]
    return "\n".join(["| option | meaning |", "|---|---|", *(f"| {names} | {text} |" for names, text in rows)])


def flag_of(option: Option) -> str:
    return option[0].split()[0].split(",")[-1]


def gridnode_blocks(program: pathlib.Path) -> list[str]:
    options = next(section.options for section in read_manual(program) if section.title == "OPTIONS")
    own = options[[flag_of(option) for option in options].index("--config"):]  # the settings come first
    return ["## gridnode", "`gridnode` has these flags besides the [options](options.md) of every server.", table(own)]


def shared_blocks(options: list[Option], commands: list[Section]) -> list[str]:
    """One table for each set of commands that have options in common."""
    groups: dict[tuple[str, ...], list[Option]] = {}
    for option in options:
        users = tuple(command.title.split()[0] for command in commands if flag_of(option) in command.shared)
        groups.setdefault(users, []).append(option)
    blocks = []
    for users, group in sorted(groups.items(), key=lambda item: -len(item[1])):
        others = [name for command in commands if (name := command.title.split()[0]) not in users]
        if len(others) < len(users):
            subject = "all commands" + (" except " if others else "") + ", ".join(f"`{name}`" for name in others)
        else:
            subject = ", ".join(f"`{name}`" for name in users)
        blocks += [paragraph(f"For {subject}:"), table(group)]
    return blocks


def gridctl_blocks(program: pathlib.Path) -> list[str]:
    sections = read_manual(program)
    titles = [section.title for section in sections]
    commands = sections[titles.index("COMMANDS") + 1:]
    blocks = ["## gridctl", "These flags need no command:", table(sections[titles.index("OPTIONS")].options),
              "## Options of many commands", "A name in parentheses is the variable that can hold the option.",
              *shared_blocks(sections[titles.index("OPTIONS OF MANY COMMANDS")].options, commands),
              "## The commands of gridctl"]
    for command in commands:
        name, _, arguments = command.title.partition(" ")
        usage = f"`gridctl {name} {arguments}`" if arguments else f"`gridctl {name}`"
        blocks += [f"### {name}", paragraph(f"{usage}: {markdown(command.description)}.")]
        if command.options:
            blocks.append(table(command.options))
        if command.footer:
            blocks.append(f"```\n{command.footer}\n```")
    return blocks


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=pathlib.Path, help="the folder that has gridnode and gridctl")
    folder = parser.parse_args().folder.resolve()
    print("\n\n".join([HEAD, *gridnode_blocks(folder / "gridnode"), *gridctl_blocks(folder / "gridctl")]))


if __name__ == "__main__":
    main()
