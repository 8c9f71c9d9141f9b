"""Generates well-typed bodies. Their loops and sizes are bounded, since Cassandra cannot stop a function."""

import re
from dataclasses import replace
from random import Random

import special
from arguments import COLUMNS, FIELDS
from library import MEMBERS, Member

BOXES = {
    "byte": "Byte",
    "short": "Short",
    "char": "Character",
    "int": "Integer",
    "long": "Long",
    "float": "Float",
    "double": "Double",
    "boolean": "Boolean",
}
PRIMITIVES = {box: primitive for primitive, box in BOXES.items()}
INTEGRAL = ["byte", "short", "char", "int", "int", "long"]
NUMERIC = [*INTEGRAL, "float", "double"]
LOCALS = [
    *BOXES,
    *PRIMITIVES,
    "String",
    "String",
    "StringBuilder",
    "List<Integer>",
    "Set<Integer>",
    "Map<String,Integer>",
    "BigInteger",
    "BigDecimal",
    "int[]",
    "byte[]",
    "ByteBuffer",
    "UUID",
    "Object",
]
RETURNS = {
    "int": "int",
    "long": "bigint",
    "byte": "tinyint",
    "short": "smallint",
    "boolean": "boolean",
    "BigInteger": "varint",
    "BigDecimal": "decimal",
    "List<Integer>": "list<int>",
    "UUID": "uuid",
    "ByteBuffer": "blob",
    "Date": "timestamp",
    "TupleValue": COLUMNS["t1"].cql,
    "UDTValue": "wide",
}

# Ways to write a value of a type, besides parameters and the library. «T» is another expression.
FORMS = {
    "int": ["0", "1", "33", "0x80000000", "(-7)", "1_000"],
    "long": ["3L", "0xffffffffL"],
    "float": ["0.1f", "3f"],
    "double": ["0.5", "1e10"],
    "boolean": ["true", "false"],
    "char": ['(s1 + "x").charAt(0)', '(s2 + "7").charAt(0)', "((char) (i1 & 255))"],
    "String": ['"a"', '""', '("" + «Object»)'],
    "Object": [
        "((Object) «Integer»)",
        "((Object) «String»)",
        "((Object) «Number»)",
        "((Object) «List<Integer>»)",
    ],
    "Number": [
        f"((Number) «{it}»)" for it in ("Long", "Double", "Float", "BigInteger", "BigDecimal")
    ],
    "CharSequence": ["«String»", "«StringBuilder»"],
    "StringBuilder": ["new StringBuilder(«String»)"],
    "CharSequence...": ["«String», «StringBuilder»", "«String[]»"],
    "Integer...": ["«Integer», «int», k1"],
    "Iterable<CharSequence>": ["«List<String>»"],
    "Iterable<Integer>": ["«Collection<Integer>»"],
    "Iterator<Integer>": ["«Collection<Integer>».iterator()"],
    "Collection<Integer>": ["li1", "«List<Integer>»", "«Set<Integer>»"],
    "List<Integer>": ["«LinkedList<Integer>»"],
    "LinkedList<Integer>": ["new LinkedList<Integer>(«List<Integer>»)"],
    "Set<Integer>": ["«SortedSet<Integer>»"],
    "SortedSet<Integer>": ["new TreeSet<Integer>(«List<Integer>»)"],
    "Map<String,Integer>": ["«SortedMap<String,Integer>»"],
    "SortedMap<String,Integer>": ["new TreeMap<String,Integer>(m1)"],
    "Entry<String,Integer>": ["m1.entrySet().iterator().next()"],
    # An argument's buffer is a window on Cassandra's own memory, so it is copied.
    "ByteBuffer": [
        f"ByteBuffer.allocate({it}.remaining()).put({it}.duplicate()).flip()" for it in ("x1", "x2")
    ],
    "RoundingMode": [
        "(k1 < 1 ? RoundingMode.HALF_EVEN : k1 < 3 ? RoundingMode.HALF_UP : RoundingMode.FLOOR)"
    ],
    "MathContext": ["new MathContext(k2 + 1, «RoundingMode»)"],
    "Class<Integer>": ["Integer.class"],
    "Class<String>": ["String.class"],
    # Cassandra's compiler can crash on a constant that is cast to its box.
    **{box: [f"{box}.valueOf(«{it}»)"] for it, box in BOXES.items()},
    **{f"{it}[]": [f"(new {it}[] {{«{it}», «{it}», «{it}»}})"] for it in [*BOXES, "String"]},
    **special.FORMS,
}
SHOWN = {
    "Date": "#.getTime()",
    "ByteBuffer": '#.remaining() + ":" + #.hashCode()',
    "Duration": '#.getMonths() + ":" + #.getDays() + #.getNanoseconds()',
    "Iterator<Integer>": "#.hasNext()",
    "MathContext": "c1.pow(3).round(#)",
    "TupleValue": "#.getInt(0)",
    "UDTValue": "#.getInt(0)",
    "HashSet<Integer>": "new TreeSet<Integer>(#)",
    "HashMap<String,Integer>": "new TreeMap<String,Integer>(#)",
    **special.SHOWN,
}
# These can differ in the last bit.
INEXACT = re.compile(r"Math: .* (pow|cbrt|hypot|exp|log|a?sin|a?cos|a?tan)")
# Their int parameters are numbers like any other. All others get small ones.
ARITHMETIC = re.compile(
    r"(Math|Integer|Long|Float):(?!.*(String, int|toString))|.*(valueOf|append|putInt|Epoch)\(int\)"
)
# Members that are called in a fixed way: they depend on the clock or the default charset, or need a literal.
SPECIAL = {
    "Object: int hashCode()": "(s1.hashCode() + li1.hashCode() + m1.hashCode() + se1.hashCode() + c1.hashCode() + u1.hashCode() + ts1.hashCode())",
    "String: byte[] getBytes()": "w1.getBytes()",
    "String: new String(byte[])": "new String(w2.getBytes())",
    "String: String[] split(String)": '«String».concat(s1).split(",")',
    "String: String[] split(String, int)": '(w1 + s1 + w2).split("a", k1)',
    "System: static long currentTimeMillis()": "Math.min(System.currentTimeMillis(), 5)",
    "Date: new Date()": "new Date(Math.min(new Date().getTime(), 5))",
    "java.math.BigDecimal: new BigDecimal(String)": "new BigDecimal(s1)",
    "UUID: static UUID fromString(String)": "UUID.fromString(k1 > 2 ? u1.toString() : s1)",
}
# Nested values have other fields, and the buffer of a field is a window too.
RANDOM = [
    it
    for it in MEMBERS
    if not re.search(r"(TupleValue|UDTValue|ByteBuffer getBytes)\(", it.label)
    and not special.is_separate(it)
]
EFFECTS = [
    it
    for it in RANDOM
    if it.receiver
    and re.match("add|put|set|remove|retain|clear|append|insert|delete|replace|reverse", it.name)
]
SUPERTYPES = {"List<Integer>": "Collection<Integer>", "Set<Integer>": "Collection<Integer>"}


def shown(ty: str, name: str) -> str:
    return (
        f"Arrays.toString({name})" if ty.endswith("[]") else SHOWN.get(ty, "#").replace("#", name)
    )


class Generator:
    def __init__(self, seed: str, is_probe: bool = False) -> None:
        self.random = Random(seed)
        self.is_probe = is_probe
        self.variables: list[tuple[str, str]] = []
        self.names = 0
        self.loops = 0

    def fill(self, form: str, depth: int) -> str:
        return re.sub("«(.*?)»", lambda it: self.expression(it[1], depth), form)

    def one_of(self, depth: int, *forms: str) -> str:
        return self.fill(self.random.choice(forms), depth)

    def operator(self, symbols: str) -> str:
        return self.random.choice(symbols.split())

    def expression(self, ty: str, depth: int) -> str:
        """A primary expression of this type. `integral` and `number` stand for any such type, boxed or not."""
        r = self.random
        if ty in ("integral", "number"):
            return self.number(ty, depth)
        if depth <= 0 or r.random() < 0.15:
            return self.leaf(ty)
        members = [
            it
            for it in RANDOM
            if it.returns == ty and not (self.loops and it.name in ("pow", "repeat", "replace"))
        ]
        if members and r.random() < 0.5:
            owner = r.choice(sorted({it.owner for it in members}))
            member = r.choice([it for it in members if it.owner == owner])
            call = self.call(member, self.operands(member, depth - 1))
            if member.name.startswith("empty"):
                return f"(({ty}) ({ty.split('<')[0]}) {call})"
            return (
                f"(({ty}) {call})"
                if member.owner in ("Collections", "Objects") or member.name == "get"
                else call
            )
        if ty in NUMERIC:
            return self.fill(f"(({ty}) +«number»)", depth)
        if ty == "boolean":
            return self.one_of(
                depth - 1,
                f"(+«number» {self.operator('< <= > >= == !=')} «number»)",
                f"(«boolean» {self.operator('&& || & | ^ ==')} «Boolean» {self.operator('&& ||')} !«boolean»)",
                f"(«Object» instanceof {self.operator('Number Integer String List ArrayList')})",
                f"(«{self.operator('String Integer')}» != null)",
            )
        if ty == "String":
            return self.one_of(
                depth - 1,
                "(«String» + «number»)",
                "(«number» + «number» + «String»)",
                '("" + «Map<String,Integer>»)',
            )
        if ty in LOCALS and "<" not in ty and r.random() < 0.3:
            return self.fill(f"(«boolean» ? «{ty}» : «{ty}»)", depth - 1)
        return self.one_of(depth - 1, *FORMS[ty]) if ty in FORMS else self.leaf(ty)

    def leaf(self, ty: str) -> str:
        r = self.random
        variables = [name for own, name in self.variables if own == ty]
        if variables and r.random() < 0.6:
            return r.choice(variables)
        columns = [name for name, kind in COLUMNS.items() if kind.java == ty != "ByteBuffer"]
        if columns and self.is_probe:
            self.names += 1
            return columns[:2][self.names % len(columns[:2])]
        if columns and (ty not in FORMS or r.random() < 0.8):
            return f"(({ty}) {r.choice(columns)})" if ty in BOXES else r.choice(columns)
        return self.one_of(0, *FORMS[ty])

    def number(self, kind: str, depth: int) -> str:
        r = self.random
        types = INTEGRAL if kind == "integral" else NUMERIC
        if depth <= 0 or r.random() < 0.3:
            ty = r.choice(types)
            return self.expression(r.choice([ty, ty, BOXES[ty]]), depth - 1)
        changed = [
            f"({name}{self.operator('++ --')})"
            for ty, name in self.variables
            if PRIMITIVES.get(ty, ty) in types
        ]
        return self.one_of(
            depth - 1,
            f"(«{kind}» {self.operator('+ - * / %')} «{kind}» {self.operator('+ - *')} «{kind}»)",
            f"(«integral» {self.operator('& | ^ << >> >>>')} «integral» {self.operator('& | ^ >> +')} ~«integral»)",
            f"(«boolean» ? «{kind}» : «{kind}»)",
            f"Math.max(-«{kind}», «{kind}»)",
            *changed[-1:],
        )

    def operands(self, member: Member, depth: int) -> list[str]:
        """The receiver, if any, and the arguments."""
        operands = [self.expression(member.receiver, depth)] if member.receiver else []
        if special.is_separate(member):
            if member.receiver == "Date":
                operands = [self.fill(special.DATE, 0)]
            return operands + [self.fill(it, 0) for it in special.arguments(member)]
        is_collection = "<" in (member.receiver or "") or member.owner == "Collections"
        for index, ty in enumerate(member.parameters or []):
            if index == 0 and member.owner in ("TupleValue", "UDTValue"):
                field = next(
                    (n for n, it in enumerate(FIELDS) if member.name[3:] in it.accessors.split()), 0
                )
                form = str(field) if ty == "int" else f'"{self.operator("f F")}{field}"'
            elif ty in ("TupleValue", "UDTValue"):
                form = "pair1" if ty == "TupleValue" else "point1"
            elif index == 0 and member.name.endswith("ndexOf") and not is_collection:
                form = "(int) «char»" if ty == "int" else "w1"
            elif ty == "int" and re.search(
                r"(parse|toString|igit|new BigInteger\(S)", member.label
            ):
                form = "i1 % 40" if index else "i2"
            elif ty == "int" and not ARITHMETIC.match(member.label):
                form = f"k{index % 2 + 1} % 9" if self.is_probe else "(«int» & 255) % 3"
            elif is_collection and ty in ("Object", "String"):
                form = (
                    "w1"
                    if member.owner.endswith("Map") and "Value" not in member.name or ty == "String"
                    else "(Integer) k1"
                )
            else:
                form = f"«{ty}»"
            operands.append(self.fill(form, depth))
        return operands

    def call(self, member: Member, operands: list[str]) -> str:
        if member.label in SPECIAL:
            return self.fill(SPECIAL[member.label], 0)
        if member.parameters is None:
            return f"{member.owner}.{member.name}"
        if member.name == "new":
            return f"new {member.returns}({', '.join(operands)})"
        target, *arguments = operands if member.receiver else [member.owner, *operands]
        call = f"{target}.{member.name}({', '.join(arguments)})"
        return f"((double) (float) {call})" if INEXACT.match(member.label) else call

    def declare(self, ty: str, value: str) -> str:
        self.names += 1
        self.variables.append((ty, f"v{self.names}"))
        return f"{ty} v{self.names} = {value};"

    def summary(self) -> str:
        return (
            "return " + " + ".join(f'"|" + {shown(ty, name)}' for ty, name in self.variables) + ";"
        )

    def probe(self, member: Member) -> tuple[str, str]:
        """A return type, and a body that calls a member and shows its result and its effect."""
        operands = self.operands(member, 0)
        if member.returns == member.owner in ("TupleValue", "UDTValue") and member.name.startswith(
            "set"
        ):
            return RETURNS[member.owner], f"return {self.call(member, operands)};"
        first, lines = member.receiver or (member.parameters or [""])[0], []
        if re.search(
            r"<|\[|Builder|Buffer|^Date(Format)?$|Calendar|Joiner|Random|Matcher|Throwable", first
        ):
            lines.append(self.declare(first, operands[0]))
            operands[0] = self.variables[0][1]
        if member.label == "Iterator: void remove()":
            lines.append(f"if (k1 > 0) {operands[0]}.next();")
        if member.owner == "Matcher" and member.name in ("start", "end", "group"):
            lines.append(f"{operands[0]}.find();")
        call = self.call(member, operands)
        if member.name in ("now", "getInstance") or re.search(
            r"new GregorianCalendar\((TimeZone)?\)", member.label
        ):
            # The clocks differ.
            call = f"({call} != null)"
            member = replace(member, returns="boolean")
        elif member.label.endswith(("new Random()", " random()")):
            call = f"(({call}{'.nextDouble()' if member.name == 'new' else ''} * 2 - 1) < 1)"
            member = replace(member, returns="boolean")
        elif member.name in ("systemDefault", "getDefault"):
            # The machine has its own name for UTC.
            call = f'{call}.get{"Id" if member.owner == "ZoneId" else "ID"}().endsWith("UTC")'
            member = replace(member, returns="boolean")
        lines.append(f"{call};" if member.returns == "void" else self.declare(member.returns, call))
        if member.owner == "ByteBuffer" and member.name.startswith("put"):
            lines.append(self.declare("byte[]", f"{operands[0]}.array()"))
        body = " ".join([*lines, self.summary()])
        if member.label.endswith("Date parse(String)"):
            body = (
                f"try {{ {body} }} catch (java.text.ParseException e) {{ return e.getMessage(); }}"
            )
        # A failure to convert a field cannot be caught here.
        return "text", body if member.owner in ("TupleValue", "UDTValue") else special.caught(body)

    def block(self, depth: int) -> str:
        outer = len(self.variables)
        text = " ".join(self.statement(depth) for _ in range(self.random.randint(1, 2)))
        # Cassandra's compiler drops the division of a variable that is never read, even by zero.
        for _, name in self.variables[outer:]:
            if re.search(rf"\b{name} [/%]=", text):
                text += f" String.valueOf({name});"
        del self.variables[outer:]
        return "{ " + text + " }"

    def change(self) -> str:
        r = self.random
        ty, name = r.choice(self.variables)
        effects = [it for it in EFFECTS if it.receiver in (ty, SUPERTYPES.get(ty))]
        if effects and ty not in ("String", "BigInteger", "BigDecimal"):
            member = r.choice(effects)
            return self.call(member, [name, *self.operands(member, 1)[1:]]) + ";"
        if ty.endswith("[]"):
            ty, name = ty[:-2], f"{name}[«int» & 1]"
        forms = [f"{name} = «{ty}»;"]
        if ty in NUMERIC:
            forms += [f"{name} {self.operator('+= -= *= /= %=')} «number»;", f"--{name};"]
        if ty in INTEGRAL:
            forms.append(f"{name} {self.operator('&= |= ^= <<= >>= >>>=')} «integral»;")
        if ty == "String":
            forms.append(f"{name} += «number»;")
        return self.one_of(2, *forms)

    def loop(self, depth: int) -> str:
        self.names += 1
        name = f"j{self.names}"
        head, tail = self.random.choice(
            [
                (f"for (int {name} = 0; {name} < 3; {name}++)", ""),
                (f"int {name} = 3; while ({name}-- > 0 && «boolean»)", ""),
                (f"int {name} = 0; do", f" while (++{name} < 2);"),
                (f"for (long {name} : «{self.operator('Collection<Integer> int[]')}»)", ""),
            ]
        )
        head = self.fill(head, 1)
        self.loops += 1
        body = self.block(depth)
        self.loops -= 1
        return f"{head} {body}{tail}"

    def statement(self, depth: int) -> str:
        r = self.random
        kind = r.randrange(10 if depth else 6) if self.variables else 0
        if kind < 2:
            ty = r.choice(LOCALS)
            return self.declare(ty, self.expression(ty, 2))
        if kind == 2 and self.loops:
            return self.fill(f"if («boolean») {self.operator('break continue')};", 1)
        if kind < 6:
            return self.change()
        if kind == 6:
            return f"switch (k1) {{ case 1: {self.block(0)} default: {self.change()} break; case 2: case 3: {self.change()} }}"
        if kind == 7 or self.loops:
            return (
                f"if ({self.expression('boolean', 2)}) {self.block(depth - 1)} else {self.change()}"
            )
        return self.loop(depth - 1)

    def body(self) -> tuple[str, str]:
        """A return type and a random body."""
        r = self.random
        if r.random() < 0.25:
            ty = r.choice(list(RETURNS))
            return RETURNS[ty], f"return {self.expression(ty, 3)};"
        lines = [self.statement(2) for _ in range(r.randint(2, 5))]
        return "text", " ".join([*lines, self.summary()])


def mutant(body: str, r: Random) -> str:
    """A body with one token changed, mostly into one of its kind. It may loop forever, so it is never called."""
    groups = [
        [
            *BOXES,
            *PRIMITIVES,
            "String",
            "Object",
            "Number",
            "List",
            "Set",
            "Collection",
            "var",
            "final int",
        ],
        [
            *COLUMNS,
            "null",
            "true",
            "false",
            "0",
            "1",
            "2",
            "300",
            "1L",
            "'a'",
            "a",
            "b",
            "v1",
            "v2",
            "new ArrayList<Integer>()",
        ],
        [
            "+",
            "-",
            "*",
            "&",
            "|",
            "&&",
            "||",
            "<<",
            "==",
            "!=",
            "=",
            "+=",
            "<<=",
            "++",
            "--",
            "!",
            "~",
        ],
        ["break", "continue", "return null", "if", "while", "else", "default", "final", ";", ""],
    ]
    tokens = re.findall(r"\w+|[-+*&|<=!]+|.", body)
    index, group = r.choice(
        [(index, it) for index, token in enumerate(tokens) for it in groups if token in it]
    )
    tokens[index] = r.choice(group)
    return "".join(tokens)
