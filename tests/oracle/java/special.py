"""Operands for the members that take dates, zones, patterns and exceptions. Random ones would nearly always fail."""

import re

from library import Member

MILLIS = "(Math.abs((«long» * 0x9E3779B97F4A7C15L + «int») % 2000000000000L) + 400000000000L)"
REGION = 'new String[] {"Europe/Paris", "America/New_York", "Australia/Lord_Howe", "UTC", "GMT+05:30", "Asia/Kathmandu", "Etc/UTC"}[k2 + 1]'
EXCEPTIONS = [
    "NumberFormatException",
    "IllegalArgumentException",
    "IllegalStateException",
    "ArithmeticException",
    "NullPointerException",
    "IndexOutOfBoundsException",
    "ClassCastException",
    "UnsupportedOperationException",
    "NoSuchElementException",
    "java.time.format.DateTimeParseException",
    "java.time.DateTimeException",
    "RuntimeException",
]


def one(ty: str, owner: str, names: str, index: str) -> str:
    constants = [f"{owner}.{it}" for it in names.split()]
    return f"new {ty}[] {{{', '.join(constants)}}}[Math.floorMod({index}, {len(constants)})]"


FORMS = {
    "Instant": [f"Instant.ofEpochMilli({MILLIS})"],
    "ZoneId": [f"ZoneId.of({REGION})"],
    "ZoneOffset": ["ZoneOffset.ofTotalSeconds(«int» % 40 * 900)"],
    "ZonedDateTime": ["«Instant».atZone(«ZoneId»)"],
    "OffsetDateTime": ["«Instant».atOffset(«ZoneOffset»)"],
    "LocalDateTime": ["«OffsetDateTime».toLocalDateTime()"],
    "java.time.LocalDate": ["«OffsetDateTime».toLocalDate()"],
    "LocalTime": ["«OffsetDateTime».toLocalTime()"],
    "Temporal": ["«ZonedDateTime»"],
    "TemporalAccessor": ["«ZonedDateTime»"],
    "java.time.Duration": ["java.time.Duration.ofMillis(«int»).plusNanos(k1)"],
    "Period": ["Period.of(k1, k2, «int» % 40)"],
    "TemporalAmount": ["(z1 ? (TemporalAmount) «Period» : «java.time.Duration»)"],
    "DayOfWeek": ["DayOfWeek.of(k1 + 2)"],
    "Month": ["Month.of(k1 + k2 + 2)"],
    "ChronoUnit": [
        one(
            "ChronoUnit",
            "ChronoUnit",
            "NANOS MICROS MILLIS SECONDS MINUTES HOURS HALF_DAYS DAYS WEEKS MONTHS YEARS",
            "h1",
        )
    ],
    "TemporalField": [
        one(
            "ChronoField",
            "ChronoField",
            "NANO_OF_SECOND MINUTE_OF_DAY DAY_OF_WEEK DAY_OF_YEAR YEAR",
            "h1",
        )
    ],
    "TemporalAdjuster": ["TemporalAdjusters.next(«DayOfWeek»)"],
    "TextStyle": ["(z1 ? TextStyle.FULL : TextStyle.SHORT)"],
    "Locale": ["Locale.US"],
    "DateTimeFormatter": ['DateTimeFormatter.ofPattern(z1 ? "EEE d MMM yy" : "h:mm a")'],
    "TimeZone": [f"TimeZone.getTimeZone({REGION})"],
    "Calendar": [
        f"new GregorianCalendar(1990 + k1, «int» % 30, «int» % 70, k2, {MILLIS} % 2 > 0 ? 7 : 70)"
    ],
    "DateFormat": ['new SimpleDateFormat("yyyy-MM-dd HH:mm:ss.SSS Z")'],
    "StringJoiner": ['(z1 ? new StringJoiner(w1, "[", w2) : new StringJoiner(w1).add(s1))'],
    "Random": ["new Random(l1)"],
    "Encoder": [
        "(z1 ? Base64.getEncoder() : z2 ? Base64.getUrlEncoder() : Base64.getMimeEncoder())"
    ],
    "Decoder": ["(z1 ? Base64.getDecoder() : Base64.getUrlDecoder())"],
    "Pattern": ['Pattern.compile("(a+)|(\\\\d)")'],
    "Matcher": ["«Pattern».matcher(s1)"],
    "Throwable": ["new IllegalStateException(w1)"],
    "TupleType": ["pair1.getType()"],
    "UserType": ["point1.getType()"],
}
AT = "Instant.ofEpochMilli(1709164800123L).atZone(ZoneOffset.ofHours(k2))"
SHOWN = {
    "ChronoUnit": f"#.between({AT}.minusYears(250), {AT})",
    "ChronoField": f"{AT}.get(#)",
    "TemporalField": f"{AT}.plusDays(i1 % 4000).get(#)",
    "TemporalAdjuster": f"{AT}.plusDays(i1 % 4000).with(#)",
    "TextStyle": "Month.MARCH.getDisplayName(#, Locale.US)",
    "Locale": 'String.format(#, "%,.1f", 1234.5)',
    "DateTimeFormatter": f"#.format({AT})",
    "TimeZone": "#.getOffset(1720000000000L)",
    "Calendar": "#.getTimeInMillis()",
    "GregorianCalendar": "#.getTimeInMillis()",
    "DateFormat": "#.format(new Date(i1 * 99L + 400000000000L))",
    "SimpleDateFormat": "#.format(new Date(i1 * 99L + 400000000000L))",
    "Random": "#.nextInt()",
    "Encoder": "#.encodeToString(n1.pow(5).toByteArray())",
    "Decoder": 'Arrays.toString(#.decode(z1 ? "YWI=" : "YWI"))',
    "Pattern": "#.matcher(s1).find()",
    "Matcher": "#.groupCount()",
    "TupleType": "#.newValue().isNull(1)",
    "UserType": "#.newValue().isNull(1)",
}
DATE = f"new Date({MILLIS})"
REGEX = '(z1 ? "(a|\\\\d)+" : "[,.]\\\\s*|b$")'
# The first entry whose pattern is found in a member's label gives its arguments, or a form for each type.
ARGUMENTS: list[tuple[str, list[str] | dict[str, str]]] = [
    (r"set\(\w+, Integer, Class", ["#0", "k1", "Integer.class"]),
    (r"setList\(.*Class", ["#15", "li1", "Integer.class"]),
    (r"setSet\(.*Class", ["#16", "se1", "Integer.class"]),
    (r"setMap\(.*Class", ["#17", "m1", "String.class", "Integer.class"]),
    (r"newValue\(Object", ["k1, w1"]),
    (r"^String: .* format", {"String": '"%5s|%,d|%.2f"', "Object...": "w1, l1, d1"}),
    (r"replace(All|First)", [REGEX, '(z2 ? "<$0>" : w1)']),
    (r"Pattern: static boolean", [REGEX, "s1"]),
    (r"matches\(String|compile", [REGEX]),
    (r"Locale\)", {"String": '"EEEE d MMMM y"'}),
    (r"ofPattern|new SimpleDateFormat", ['"yyyy/MM/dd"']),
    (r"Date parse", ['k1 > 0 ? "20" + k1 + "1-" + k2 % 1 + "1-45 1:2:3.4 +0130" : w1']),
    (r"format\(Long", [MILLIS]),
    (
        r"Zone\w+ (of|getTimeZone)\(String",
        ['k1 > 1 ? (z1 ? "+0" : "-") + k1 : z1 ? "Z" : "+01:" + k2 + "0"'],
    ),
    (r"DayOfWeek valueOf", ['z1 ? "MONDAY" : w1']),
    (r"Month valueOf", ['z1 ? "MAY" : w1']),
    (r"decode\(String", ['w1 + w2 + (z2 ? "=" : "")']),
    (r"decode\(byte", ["(w1 + w2).getBytes()"]),
    (r"Calendar: .* (get|add)\(int(, int)?\)", ["h1 & 7 | 1", "i1 % 9"]),
    (r"Calendar: void set\(int, int\)", ["z1 ? 5 : 11", "i1 % 99"]),
    (r"getActualMaximum", ["z1 ? 5 : 6"]),
    (r"Calendar: boolean", ["«Calendar»"]),
    (r"(Calendar.*|Date(Time)? of)\(int, \w+, int", {"first": "1999 + k1", "int": "(«int» & 15)"}),
    (r"withYear", ["1999 + k1"]),
    (r"setTimeInMillis|getOffset\(long", [MILLIS]),
    (r"Random: .*long\)", ["l2"]),
    (r"Random: int nextInt\(int", ["i1"]),
]
PLAIN = {"int": "(«int» % 40)", "long": "(«int» % 11)", "Date": DATE, "CharSequence": "w1"}
OWNERS = re.compile(
    r"java\.(time|text|util\.regex)\.|Base64|(StringJoiner|Random|Locale|TimeZone|\w*Calendar|\w*Exception|Throwable):|.*(Tuple|User)Type"
    r"|Math: .* random|Date: .*(Instant|int get)|String: .*(Locale| format\(| matches\(| replace(All|First)\()|\w+: .* set\w*\(.*Class"
)


def is_separate(member: Member) -> bool:
    """Whether it has its operands from here, and stays out of random bodies."""
    return OWNERS.match(member.label) is not None


def arguments(member: Member) -> list[str]:
    parameters = member.parameters or []
    if member.name == "parse" and member.owner != "DateFormat":
        value = f"«{member.owner}»"
        text = f'{value}.toString().replace("3-", z1 ? "3-" : "2-").replace("T2", z2 ? "t2" : "T ")'
        name = {"java.time.LocalDate": "LOCAL_DATE", "LocalTime": "LOCAL_TIME"}.get(
            member.owner, "DATE_TIME"
        )
        return [text, f"DateTimeFormatter.ISO_{name}"][: len(parameters)]
    if member.label.endswith("getTimeZone(String)"):
        return [REGION]
    label = member.label.replace(" T,", " Integer,")
    forms = next((forms for pattern, forms in ARGUMENTS if re.search(pattern, label)), {})
    if isinstance(forms, list):
        key = r'"f\1"' if parameters[0] == "String" else r"\1"
        return [re.sub(r"^#(\d+)", key, it) for it in forms[: len(parameters)]]
    all_forms = [forms.get(it) or PLAIN.get(it) or f"«{it}»" for it in parameters]
    return [forms["first"], *all_forms[1:]] if "first" in forms else all_forms


def caught(statements: str) -> str:
    """A body that returns the class of an exception."""
    clauses = (f'catch ({it} e) {{ return "!{n}"; }}' for n, it in enumerate(EXCEPTIONS))
    return f"try {{ {statements} }} {' '.join(clauses)}"
