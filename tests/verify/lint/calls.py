"""Who names whom: the functions of the C files as a graph, read from their text. What is in no way reached is dead code."""

import re

# The comments go, strings and characters keep their place.
NOISE = re.compile(r'/\*.*?\*/|//[^\n]*|"(?:[^"\\\n]|\\.)*"|\'(?:[^\'\\\n]|\\.)*\'', re.S)
PROTOTYPE = re.compile(r"^[a-z][^;{}=#]*\)[^;{}=#]*;[ ]*$", re.M)
MACRO = re.compile(r"^#\s*define(?:[^\n]*\\\n)*[^\n]*$", re.M)
# A tag or a member may have a function's name and means none.
WORD = re.compile(r"(?<!\bstruct )(?<!\bunion )(?<!\benum )(?<!->)(?<!\.)\b[A-Za-z_]\w*")
HEAD = re.compile(r"(\w+)\s*\((?:[^()]|\([^()]*\))*\)\s*$", re.S)
VARIABLE = re.compile(r"^(?!static|extern|typedef)[a-z][\w *]*?[ *](?<!struct )(\w+)(?:\[\w*\])* *[=;]", re.M)


class Function:
    def __init__(self, file, line, name, is_static, words):
        self.file, self.line, self.name, self.is_static, self.words = file, line, name, is_static, words


def split(file, text):
    """Return: the functions of a file as clang-format lays them out, and the words outside of them that are no prototype."""
    text = NOISE.sub(lambda m: re.sub(r"[^\n]", " ", m.group()), text)
    text = PROTOTYPE.sub(lambda m: re.sub(r"[^\n]", " ", m.group()), text)
    functions, outside, at = [], set(), 0
    for body in re.finditer(r"^\{\n.*?^\}", text, re.M | re.S):
        between = text[at:body.start()]
        head = re.split(r";|^\}|^#[^\n]*$|\n\n", between, flags=re.M)[-1]
        outside.update(WORD.findall(between[:len(between) - len(head)]))
        name = HEAD.search(head)
        if name:
            line = text.count("\n", 0, body.start()) + 1
            functions.append(Function(file, line, name.group(1), file.endswith(".c") and bool(re.search(r"\bstatic\b", head)),
                                      set(WORD.findall(body.group()))))
        at = body.end()
    outside.update(WORD.findall(text[at:]))
    return functions, outside


class Calls:
    """sources: {name of a .c file: its text}."""

    def __init__(self, sources):
        self.functions, self.outside = [], {}
        for file, text in sources.items():
            functions, self.outside[file] = split(file, text)
            self.functions += functions
        self.of_file = {(f.file, f.name): f for f in self.functions}
        self.variables = {name: file for file, text in sources.items() for name in VARIABLE.findall(text)}
        self.shared = {}
        for f in self.functions:
            if not f.is_static:
                self.shared.setdefault(f.name, []).append(f)

    def named(self, file, words):
        """Return: the functions that these words of a file mean: its own ones go before others of that name."""
        for word in words:
            own = self.of_file.get((file, word))
            yield from [own] if own else self.shared.get(word, [])

    def between_files(self):
        """Return: {file: the files of whose functions it names some}."""
        named = {file: set(self.named(file, words)) for file, words in self.outside.items()}
        for f in self.functions:
            named[f.file].update(self.named(f.file, f.words))
        return {file: {f.file for f in functions} for file, functions in named.items()}

    def links(self) -> set[tuple[str, str, str]]:
        """Return each use of a function or global variable of a .c file: the file that uses it, its name and its own file."""
        words = {file: set(found) for file, found in self.outside.items()}
        for f in self.functions:
            words[f.file] |= f.words
        functions = {(file, f.name, f.file) for file, found in words.items() for f in self.named(file, found)}
        variables = {(file, name, self.variables[name]) for file, found in words.items() for name in found & self.variables.keys()}
        return {link for link in functions | variables if link[0].endswith(".c") and link[2].endswith(".c")}

    def unreached(self, roots):
        """Return: the functions that neither the roots (names) nor what stands outside of functions (tables) leads to."""
        todo = [f for f in self.functions if f.name in roots]
        for file, words in self.outside.items():
            todo += self.named(file, words)
        reached = set()
        while todo:
            f = todo.pop()
            if f not in reached:
                reached.add(f)
                todo += self.named(f.file, f.words)
        return [f for f in self.functions if f not in reached]


def reach(arrows: dict[str, set[str]], start: str) -> set[str]:
    seen, todo = set(), [start]
    while todo:
        new = arrows.get(todo.pop(), set()) - seen
        seen |= new
        todo += new
    return seen


def circles(arrows):
    """arrows: {a: those it leads to}. Return: the groups that lead to each other, each as a sorted list."""
    reached = {a: reach(arrows, a) for a in arrows}
    groups = {tuple(sorted(b for b in reached[a] if a in reached.get(b, ()))) for a in arrows if a in reached[a]}
    return [list(group) for group in sorted(groups)]
